#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Glibc
#endif

/// A file that is written from its beginning.
final class ArrowOutputFile {
    private let path: String
    private var descriptor: Int32

    /// Makes the file, or empties it.
    init(path: String) throws(ArrowError) {
        self.path = path
        descriptor = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o666)
        guard descriptor >= 0 else { throw failed("opened for writing") }
    }

    deinit {
        if descriptor >= 0 { _ = closeDescriptor(descriptor) }
    }

    func write(_ bytes: ArrowBuffer) throws(ArrowError) {
        var rest = bytes
        while rest.count > 0 {
            let count = rest.withUnsafeBytes { writeBytes(descriptor, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw failed("written") }
            rest = rest.slice(offset: count, count: rest.count - count)
        }
    }

    /// Ends the file: errors that the system has held back are thrown here.
    func close() throws(ArrowError) {
        defer { descriptor = -1 }
        guard closeDescriptor(descriptor) == 0 else { throw failed("written") }
    }

    private func failed(_ what: String) -> ArrowError {
        ArrowError(.inputOutput, "\(path) can't be \(what): \(String(cString: strerror(errno)))")
    }
}

// The class's own methods have the system's names.
private func closeDescriptor(_ descriptor: Int32) -> Int32 { close(descriptor) }

private func writeBytes(
    _ descriptor: Int32, _ bytes: UnsafeRawPointer?, _ count: Int
) -> Int { write(descriptor, bytes, count) }
