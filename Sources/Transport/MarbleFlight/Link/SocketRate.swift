import NIOCore

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#endif

/// The rate at which the peer's kernel acknowledges a TCP socket's data. Unlike receipts, it doesn't
/// depend on when the peer's process runs.
enum SocketRate {
    /// The position of `tcpi_delivery_rate` in `struct tcp_info` (linux/tcp.h, since Linux 4.9), in
    /// 64-bit words. The C library's declaration ends before it.
    private static let word: Int = 20

    /// The latest sample; `nil` if the channel has no TCP socket or the system has no such measurement.
    static func bytesPerSecond(of channel: any Channel) -> Int? {
        #if os(Linux)
            var info = [UInt64](repeating: 0, count: word + 1)
            var byteCount = socklen_t(info.count * 8)
            let result: CInt? = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(
                of: NIOBSDSocket.Handle.self
            ) { getsockopt($0, CInt(IPPROTO_TCP), TCP_INFO, &info, &byteCount) }
            return result == 0 && info[word] > 0 ? Int(clamping: info[word]) : nil
        #else
            return nil
        #endif
    }
}
