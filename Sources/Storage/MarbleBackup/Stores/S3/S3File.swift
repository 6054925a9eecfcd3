#if Security
    import MarbleEnvironment
    import NIOCore
    import NIOHTTP1
    import Synchronization

    /// Reads an object with range requests, and prefetches the following parts.
    final class S3File: ReadOnlyFile {
        private struct State {
            /// The part that was read last, and the requests in flight.
            var part: (number: UInt64, bytes: ByteBuffer)
            var pending: [UInt64: S3Client.Pending] = [:]
        }

        let path: String
        private let client: S3Client
        private let key: String
        private let totalByteCount: UInt64
        /// The size of the parts in `state`. A store that ignores ranges returns the whole object as the first part.
        private let strideByteCount: UInt64
        private let state: Mutex<State>

        private static let partByteCount: UInt64 = 8 << 20
        private static let pendingCountMax: UInt64 = 2

        init(_ key: String, path: String, client: S3Client) throws(FileSystemError) {
            self.key = key
            self.path = path
            self.client = client
            let first: HTTPResponse
            do {
                first = try client.finish(client.start(Self.call(key, part: 0)))
            } catch let refusal as S3Refusal where refusal.status == .rangeNotSatisfiable {
                // An empty object has no first byte.
                first = HTTPResponse(status: .ok, headers: [:])
            } catch {
                throw client.failure(error, .open, key: key)
            }
            // `bytes 0-8388607/67112960`
            let total = first.headers.first(name: "content-range")?.split(separator: "/").last
                .flatMap { UInt64(objectSize: $0) }
            let firstByteCount = UInt64(first.body.readableBytes)
            totalByteCount = total ?? firstByteCount
            strideByteCount = max(Self.partByteCount, total == nil ? firstByteCount : 0)
            state = Mutex(State(part: (0, first.body)))
        }

        private static func call(_ key: String, part: UInt64) -> S3Client.Call {
            let start = part * partByteCount
            return S3Client.Call(
                method: .GET, key: key,
                headers: [("range", "bytes=\(start)-\(start + partByteCount - 1)")])
        }

        func byteCount() throws(FileSystemError) -> UInt64 { totalByteCount }

        func close() { state.withLock { $0.pending = [:] } }

        func read(
            into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64
        ) throws(FileSystemError) -> Int {
            try state.withLock { (state) throws(FileSystemError) in
                var done = 0
                while done < buffer.count, offset + UInt64(done) < totalByteCount {
                    let position = offset + UInt64(done)
                    let bytes = try part(position / strideByteCount, &state)
                    let start = Int(position % strideByteCount)
                    let count = min(bytes.readableBytes - start, buffer.count - done)
                    guard count > 0 else {
                        throw FileSystemError(
                            .io, .read, path,
                            reason: "the object store returned fewer bytes than requested")
                    }
                    bytes.withUnsafeReadableBytes { bytes in
                        UnsafeMutableRawBufferPointer(rebasing: buffer[done..<(done + count)])
                            .copyMemory(
                                from: UnsafeRawBufferPointer(
                                    rebasing: bytes[start..<(start + count)]))
                    }
                    done += count
                }
                return done
            }
        }

        private func part(
            _ number: UInt64, _ state: inout State
        ) throws(FileSystemError) -> ByteBuffer {
            if state.part.number != number {
                let pending =
                    state.pending.removeValue(forKey: number)
                    ?? client.start(Self.call(key, part: number))
                state.part = (number, try client.finish(pending, .read).body)
            }
            for next in (number + 1)...(number + Self.pendingCountMax)
            where next * strideByteCount < totalByteCount && state.pending[next] == nil {
                state.pending[next] = client.start(Self.call(key, part: next))
            }
            return state.part.bytes
        }
    }
#endif
