import Foundation
import MarbleCluster
import MarbleEnvironment
import MarbleFlight
import MarbleServer
import NIOCore
import NIOPosix

#if Security
    import MarbleAuth
#endif

/// Looks for what keeps a node with certain settings from working on this machine.
struct MachineExamination {
    let configuration: NodeConfiguration
    /// For calls to nodes.
    let client: FlightClientConfiguration

    /// What an examination has found.
    struct Result: Sendable {
        var findings: [Finding] = []
        /// The cluster as one of its nodes sees it, if one answers.
        var overview: ClusterOverview?
        /// The node that the data directory belongs to; nil for a new one.
        var nodeID: Int64?
        /// Whether the node runs, and can't be asked yet.
        var isStarting = false
    }

    func examine() async -> Result {
        var owner: RaftServer.DirectoryOwner?
        var findings: [Finding] = []
        do throws(ServerError) { owner = try configuration.examineFiles() } catch {
            findings.append(.problem("start", error.message, nil))
        }
        // Once the members have changed, the node list doesn't count any more.
        let listed = configuration.nodeEndpoints + [configuration.joinedEndpoint].compactMap(\.self)
        let peers =
            owner?.peers.compactMap { try? Endpoint($0) }
            ?? listed.filter { $0 != configuration.endpoint }
        var result = await addresses(peers, nodeID: owner?.nodeID)
        result.nodeID = owner.map { Int64($0.nodeID) }
        findings += result.findings + disk() + sqlLibrary()
        findings += await certificate()
        for peer in peers where result.overview == nil {
            result.overview = try? await ClusterOverview.fetch(from: peer.description, client)
        }
        let members = Set(
            result.overview?.nodes.map(\.member.endpoint) ?? peers.map(\.description))
        findings += await withTaskGroup(of: Finding.self) { tasks in
            for endpoint in peers where members.contains(endpoint.description) {
                tasks.addTask { await Self.reach(endpoint) }
            }
            return await tasks.reduce(into: [Finding]()) { $0.append($1) }
        }.sorted { $0.text < $1.text }
        result.findings = findings
        return result
    }

    private func sqlLibrary() -> [Finding] {
        guard DuckDBLibrary.lacksScanHooks(at: configuration.sql.libraryPath) else { return [] }
        return [
            .warning(
                "SQL",
                "DuckDB's library has no matching libmarble-duckdb-scans.so beside it, so most statements scan whole tables, and conditions and views with date_trunc can be wrong around a clock change",
                "use the two libraries from this version's package, or those that Scripts/duckdb.sh builds"
            )
        ]
    }

    // MARK: Names, ports and firewalls

    private static func address(_ endpoint: Endpoint) -> SocketAddress? {
        try? SocketAddress.makeAddressResolvingHost(endpoint.host, port: endpoint.port)
    }

    private static func unknown(_ endpoint: Endpoint) -> Finding {
        .problem(
            "network", "\(endpoint.host) can't be resolved on this machine",
            "add the name to DNS or /etc/hosts, or use an address")
    }

    /// Whether only this machine reaches an address.
    private static func isLoopback(_ address: SocketAddress) -> Bool {
        address.ipAddress.map { $0.hasPrefix("127.") || $0 == "::1" } ?? false
    }

    /// Whether the node can listen where the others look for it.
    ///
    /// - Parameters:
    ///   - peers: where the other members are reached.
    ///   - nodeID: as the data directory says; nil for a new one.
    private func addresses(
        _ peers: [Endpoint], nodeID: UInt64?
    ) async -> Result {
        let endpoint = configuration.endpoint
        guard let own = Self.address(endpoint) else {
            return Result(findings: [Self.unknown(endpoint)])
        }
        let others = peers.compactMap(Self.address)
        if Self.isLoopback(own), others.contains(where: { !Self.isLoopback($0) }) {
            let finding = Finding.problem(
                "endpoint",
                "\(endpoint.host) resolves to \(own.ipAddress ?? "") on this machine, a loopback address that other machines can't reach",
                "correct the entry for this name in /etc/hosts, or use addresses in node_endpoints")
            return Result(findings: [finding])
        }
        let code = Self.listen(own)
        // Only an address of this machine is asked who is there.
        guard code == EADDRINUSE else {
            return Result(findings: [Self.listening(code, endpoint, own)])
        }
        do throws(ServerError) {
            let status = try await NodeStatus.fetch(from: endpoint.description, client)
            guard status.clusterID == configuration.clusterID, Int64(nodeID ?? 0) == status.nodeID
            else {
                let finding = Finding.problem(
                    "endpoint",
                    "node \(status.nodeID) of cluster \"\(status.clusterID)\" listens at \(endpoint)",
                    "choose another port, or this node's own data_dir and cluster_id")
                return Result(findings: [finding])
            }
            let overview = try await ClusterOverview.fetch(from: endpoint.description, client)
            return Result(
                findings: [.good("endpoint", "the node answers at \(endpoint)")],
                overview: overview)
        } catch {
            if error.isAnswer, (error.cause as? FlightError)?.code == .unavailable {
                let finding = Finding.warning(
                    "endpoint", error.message, "run marble doctor again once the node is ready")
                return Result(findings: [finding], isStarting: true)
            }
            let finding = Finding.problem(
                "endpoint",
                "a process listens at \(endpoint), but can't be queried with these settings: \(error.message)",
                "if it is the node, restart it with these settings, or correct them; if it is another program (ss -ltnp identifies it), choose another port"
            )
            return Result(findings: [finding])
        }
    }

    /// - Parameter code: as `listen` has returned it.
    private static func listening(
        _ code: Int32, _ endpoint: Endpoint, _ address: SocketAddress
    ) -> Finding {
        switch code {
        case 0: .good("endpoint", "\(endpoint) is free for the node")
        case EADDRNOTAVAIL:
            .problem(
                "endpoint",
                "\(endpoint.host) resolves to \(address.ipAddress ?? ""), which is not an address of this machine",
                "use a name or address of this machine; if clients connect through a different address, specify it in advertised_endpoint"
            )
        default:
            .problem(
                "endpoint",
                "can't listen on \(endpoint): \(String(cString: strerror(code)))",
                code == EACCES ? "use port 1024 or higher" : nil)
        }
    }

    /// Tries to listen on an address for a moment; returns what went wrong, as `errno` has it.
    private static func listen(_ address: SocketAddress) -> Int32 {
        let domain = address.protocol == .inet6 ? AF_INET6 : AF_INET
        #if os(Linux)
            let stream = Int32(SOCK_STREAM.rawValue)
        #else
            let stream = SOCK_STREAM
        #endif
        let socket = socket(domain, stream, 0)
        guard socket >= 0 else { return errno }
        defer { close(socket) }
        var isOn: Int32 = 1
        setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &isOn, socklen_t(MemoryLayout<Int32>.size))
        return address.withSockAddr { pointer, byteCount in
            guard bind(socket, pointer, socklen_t(byteCount)) == 0,
                Foundation.listen(socket, 1) == 0
            else { return errno }
            return 0
        }
    }

    /// Whether another node's machine lets this one in.
    private static func reach(_ endpoint: Endpoint) async -> Finding {
        guard let address = address(endpoint) else { return unknown(endpoint) }
        do {
            let channel = try await ClientBootstrap(group: .singletonMultiThreadedEventLoopGroup)
                .connectTimeout(.seconds(3)).connect(to: address).get()
            try await channel.close()
            return .good("network", "\(endpoint) can be reached")
        } catch {
            let isRefused = (error as? IOError)?.errnoCode == ECONNREFUSED
            return isRefused
                ? .warning(
                    "network", "nothing listens at \(endpoint), although the host is reachable",
                    "start the node there, or check whether it listens on another address")
                : .problem(
                    "network", "\(endpoint) doesn't answer within 3 s",
                    "check that the host is running and that no firewall blocks port \(endpoint.port)"
                )
        }
    }

    // MARK: The disk

    private func disk() -> [Finding] {
        let directory = configuration.dataDirectory
        // A new node makes its directory.
        let isNew = !FileManager.default.fileExists(atPath: directory)
        var path = directory
        while !path.isEmpty, path != "/", !FileManager.default.fileExists(atPath: path) {
            path = (path as NSString).deletingLastPathComponent
        }
        if path.isEmpty { path = "." }
        guard let seconds = Self.syncSeconds(path) else {
            return [
                .problem(
                    "disk",
                    "can't write to \(path)\(isNew ? ", where data_dir would be created" : ""): \(String(cString: strerror(errno)))",
                    "check the free space, run marble doctor as the node's user, and make that user the owner of the directory"
                )
            ]
        }
        var findings: [Finding] = []
        if let disk = try? DiskUse.disk(of: path) {
            findings += Finding.disk(
                "disk", freeByteCount: Double(disk.freeByteCount), byteCount: Double(disk.byteCount)
            )
        }
        findings += ClusterExamination.syncs("disk", seconds: seconds)
        if findings.isEmpty {
            findings.append(
                .good(
                    "disk",
                    String(format: "\(directory) has a sync latency of %.1f ms", seconds * 1000))
            )
        }
        if let isEncrypted = DiskEncryption.covers(path) {
            findings.append(
                .good(
                    "disk", "the device is \(isEncrypted ? "encrypted" : "not encrypted") by Linux")
            )
        }
        return findings
    }

    /// How long a small write takes until it is durable, in the middle; nil with `errno` if there can't be one.
    private static func syncSeconds(_ directory: String) -> Double? {
        var path = Array("\(directory)/.marble-doctor-XXXXXX".utf8CString)
        let file = mkstemp(&path)
        guard file >= 0 else { return nil }
        defer { close(file) }
        // The file goes with this process, however it ends.
        unlink(path)
        let bytes = [UInt8](repeating: 1, count: 4096)
        var times: [Double] = []
        for _ in 0..<21 {
            let began = ContinuousClock.now
            guard write(file, bytes, bytes.count) == bytes.count, fsync(file) == 0 else {
                return nil
            }
            times.append((ContinuousClock.now - began) / .seconds(1))
        }
        return times.sorted()[times.count / 2]
    }

    // MARK: TLS

    #if Security
        private func certificate() async -> [Finding] {
            guard let tls = configuration.security.tls else {
                return configuration.security.needsCredentials
                    ? [
                        .warning(
                            "TLS",
                            "tokens and passwords are sent in plaintext, so anyone on the network can read them",
                            "set enable_ssl")
                    ] : []
            }
            var texts: [String] = []
            for path in [tls.certificatePath, tls.keyPath]
                + [tls.rootCertificatesPath].compactMap(\.self)
            {
                guard let text = try? String(contentsOfFile: path, encoding: .utf8) else {
                    return [
                        .problem(
                            "TLS", "\(path) can't be read",
                            "relative paths are resolved from the node's working directory; the node's user must be able to read the file"
                        )
                    ]
                }
                texts.append(text)
            }
            do throws(CertificateUnreadable) {
                let check = try await CertificateCheck(
                    chain: texts[0], key: texts[1], roots: texts.count > 2 ? texts[2] : nil,
                    host: configuration.endpoint.host, now: Date())
                let findings =
                    check.flaws.map {
                        Finding.problem(
                            "TLS", $0,
                            "generate a certificate for this node: marble certificates --help")
                    } + ClusterExamination.certificate("TLS", check.expiry, now: Date())
                guard findings.isEmpty else { return findings }
                let day = check.expiry.formatted(.iso8601.year().month().day())
                return [.good("TLS", "the certificate is valid until \(day)")]
            } catch {
                return [
                    .problem("TLS", error.message, "see \(tls.certificatePath) and \(tls.keyPath)")
                ]
            }
        }
    #else
        /// This build has refused any configuration with TLS or credentials.
        private func certificate() async -> [Finding] { [] }
    #endif
}
