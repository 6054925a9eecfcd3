import NIOCore
import NIOPosix
import Synchronization

/// Below those that kernels give away: one of these could go to another socket while a test's node is down.
private let ports = 11_000..<20_000
private let turn = Atomic(Int.random(in: 0..<ports.count))

/// A loopback address with a port that nothing listens on, and that no other test has got.
package func freeEndpoint() throws -> String {
    var attemptCount = 0
    while true {
        let port = ports.lowerBound + turn.add(1, ordering: .relaxed).newValue % ports.count
        do {
            try ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .bind(host: "127.0.0.1", port: port).wait().close().wait()
            return "127.0.0.1:\(port)"
        } catch {
            attemptCount += 1
            if attemptCount == ports.count { throw error }
        }
    }
}
