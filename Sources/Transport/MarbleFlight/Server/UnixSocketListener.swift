import NIOCore
import NIOPosix

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// Opens a Unix domain socket that a server listens on.
struct UnixSocketListener {
    let bootstrap: ServerBootstrap
    let path: String

    func bind() async throws(FlightError) -> any Channel {
        do {
            return try await listen()
        } catch {
            let advice =
                (error as? IOError)?.errnoCode == EADDRINUSE
                ? "another process is listening on it, or a file with this name exists; choose another path"
                : "\(error); check that the directory exists and is writable, and that the path is short"
                    + " (about 100 bytes)"
            throw FlightError(.unavailable, "can't listen on \(path): \(advice)", cause: error)
        }
    }

    /// Removes a socket's file, which closing the socket leaves behind.
    static func remove(_ path: String) { unlink(path) }

    private func listen() async throws -> any Channel {
        do {
            return try await bootstrap.bind(unixDomainSocketPath: path).get()
        } catch let error as IOError where error.errnoCode == EADDRINUSE {
            guard await isAbandoned() else { throw error }
            return try await bootstrap.bind(
                unixDomainSocketPath: path, cleanupExistingSocketFile: true
            ).get()
        }
    }

    /// Whether a process that is gone has left the socket behind.
    private func isAbandoned() async -> Bool {
        do {
            let probe = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .connect(unixDomainSocketPath: path).get()
            try? await probe.close()
            return false
        } catch {
            return (error as? IOError)?.errnoCode == ECONNREFUSED
        }
    }
}
