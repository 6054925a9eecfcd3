package import NIOCore

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// Why RDMA can't be used, on this machine or with a peer.
package struct RDMAError: Error, Equatable, CustomStringConvertible {
    /// The class of the failure. The raw value is a metric label.
    package enum Reason: String, Sendable, CaseIterable {
        case libraryMissing = "library_missing"
        case noDevice = "no_device"
        case lockedMemory = "locked_memory"
        case peerNotListening = "peer_not_listening"
        case unreachable
        case other
    }

    package let reason: Reason
    /// What has failed.
    package let description: String
    /// What an operator can do about it.
    package let remedy: String

    package init(_ reason: Reason, _ description: String, remedy: String) {
        self.reason = reason
        self.description = description
        self.remedy = remedy
    }

    /// The cause and the remedy.
    package var message: String { "\(description); \(remedy)" }

    /// The error as a TCP socket would report it, if there is an equivalent that callers act on.
    package var socketError: IOError? {
        reason == .peerNotListening ? IOError(errnoCode: ECONNREFUSED, reason: description) : nil
    }
}

extension RDMAError {
    package static let notListening: RDMAError = RDMAError(
        .other, "this node's RDMA listener is not running", remedy: "wait until the node is ready")

    static let peerNotListening: RDMAError = RDMAError(
        .peerNotListening, "the peer does not listen for RDMA connections",
        remedy: "check that the peer is running with rdma (--rdma) set to auto or required")

    static let deviceLost: RDMAError = RDMAError(
        .noDevice, "the RDMA device was removed or has lost its address", remedy: deviceRemedy)

    private static let deviceRemedy: String =
        "use the address of a network interface that `rdma link` lists, and load the kernel module rdma_ucm"

    static func libraryMissing(_ loaderMessage: String) -> RDMAError {
        RDMAError(
            .libraryMissing, "the RDMA libraries can't be loaded (\(loaderMessage))",
            remedy:
                "install rdma-core's libraries (Linux only; on Debian: libibverbs1, librdmacm1 and ibverbs-providers)"
        )
    }

    static func noDevice(for address: SocketAddress) -> RDMAError {
        RDMAError(
            .noDevice, "there is no RDMA device for the address \(address.ipAddress ?? "")",
            remedy: deviceRemedy)
    }

    static func unreachable(_ description: String) -> RDMAError {
        RDMAError(
            .unreachable, description,
            remedy:
                "check the peer's RDMA device, and that the network carries RDMA traffic (for RoCE: UDP port 4791, and the same MTU on both ends)"
        )
    }

    static func protocolViolation(_ description: String) -> RDMAError {
        RDMAError(
            .other, "the peer violated the RDMA protocol: \(description)",
            remedy: "check that the peer is a MarbleDB node of a compatible version")
    }

    static func unresolved(_ host: String, _ error: any Error) -> RDMAError {
        RDMAError(.other, "the name \(host) can't be resolved (\(error))", remedy: "check the name")
    }

    /// A failure to open a device, or to listen on or find a route to `address`.
    static func addressing(_ address: SocketAddress, errno code: Int32) -> RDMAError {
        switch code {
        case ENODEV, ENOENT, ENOSYS, EADDRNOTAVAIL:
            noDevice(for: address)
        case EACCES, EPERM:
            RDMAError(
                .noDevice, "this process may not use the RDMA device or port (\(text(code)))",
                remedy: "give the node's user access to /dev/infiniband, and use a port above 1023")
        case ENETUNREACH, EHOSTUNREACH:
            unreachable("there is no route to \(address.ipAddress ?? "")")
        case EADDRINUSE:
            RDMAError(
                .other, "the RDMA port \(address.port ?? 0) is already in use",
                remedy: "stop the process that `rdma resource show cm_id` lists for it")
        default:
            device(errno: code)
        }
    }

    /// A failure to register memory or to create queues, which also occupy locked memory.
    static func registering(byteCount: Int, errno code: Int32) -> RDMAError {
        guard code == ENOMEM || code == EPERM else { return device(errno: code) }
        return RDMAError(
            .lockedMemory,
            "the locked-memory limit does not allow registering \(byteCount >> 10) KiB for RDMA",
            remedy: "raise the limit (ulimit -l, or LimitMEMLOCK in a systemd unit)")
    }

    static func device(errno code: Int32) -> RDMAError {
        RDMAError(
            .other, "the RDMA device reported an error (\(text(code)))",
            remedy: "check the kernel log")
    }

    private static func text(_ code: Int32) -> String { String(cString: strerror(code)) }
}
