#if Security
    import Crypto
    import Foundation
    import MarbleEnvironment
    import Synchronization

    /// Decrypts a file as it is read, a chunk at a time.
    final class EncryptedFile: ReadOnlyFile {
        private struct Chunk {
            var number: UInt64
            var bytes: Data
        }

        private let stored: any File
        private let storedByteCount: UInt64
        private let key: SymmetricKey
        private let decryptedByteCount: UInt64
        private let last = Mutex<Chunk?>(nil)

        /// - Parameter path: the plaintext path, which is authenticated.
        init(_ stored: any File, key: BackupKey, path: String) throws(FileSystemError) {
            self.stored = stored
            storedByteCount = try stored.byteCount()
            guard let byteCount = EncryptedFormat.byteCount(stored: storedByteCount) else {
                throw Self.damaged(stored.path)
            }
            decryptedByteCount = byteCount
            let salt = try Self.read(EncryptedFormat.saltByteCount, of: stored, at: 0)
            self.key = EncryptedFormat.key(key, salt: salt, path: path)
        }

        var path: String { stored.path }

        func byteCount() throws(FileSystemError) -> UInt64 { decryptedByteCount }

        func close() { stored.close() }

        func read(
            into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64
        ) throws(FileSystemError) -> Int {
            var done = 0
            while done < buffer.count, offset + UInt64(done) < decryptedByteCount {
                let position = offset + UInt64(done)
                let bytes = try chunk(position / UInt64(EncryptedFormat.chunkByteCount))
                let rest = bytes.dropFirst(Int(position % UInt64(EncryptedFormat.chunkByteCount)))
                done += rest.copyBytes(to: UnsafeMutableRawBufferPointer(rebasing: buffer[done...]))
            }
            return done
        }

        private func chunk(_ number: UInt64) throws(FileSystemError) -> Data {
            if let last = last.withLock({ $0 }), last.number == number { return last.bytes }
            let start = EncryptedFormat.offset(ofChunk: number)
            let byteCount = min(
                storedByteCount - start,
                UInt64(EncryptedFormat.chunkByteCount + EncryptedFormat.tagByteCount))
            let sealed = try Self.read(Int(byteCount), of: stored, at: start)
            let isLast = number + 1 == EncryptedFormat.chunkCount(stored: storedByteCount)
            let bytes: Data
            do {
                let box = try AES.GCM.SealedBox(
                    nonce: EncryptedFormat.nonce(chunk: number, isLast: isLast),
                    ciphertext: sealed.dropLast(EncryptedFormat.tagByteCount),
                    tag: sealed.suffix(EncryptedFormat.tagByteCount))
                bytes = try AES.GCM.open(box, using: key)
            } catch {
                throw Self.damaged(path)
            }
            last.withLock { $0 = Chunk(number: number, bytes: bytes) }
            return bytes
        }

        private static func read(
            _ count: Int, of file: any File, at offset: UInt64
        ) throws(FileSystemError) -> [UInt8] {
            var bytes = [UInt8](repeating: 0, count: count)
            let found = try bytes.withUnsafeMutableBufferPointer {
                (buffer) throws(FileSystemError) in
                try file.read(into: UnsafeMutableRawBufferPointer(buffer), at: offset)
            }
            guard found == count else { throw damaged(file.path) }
            return bytes
        }

        private static func damaged(_ path: String) -> FileSystemError {
            FileSystemError(
                .io, .read, path,
                reason:
                    "decryption failed, because the file was modified, truncated or renamed"
            )
        }
    }
#endif
