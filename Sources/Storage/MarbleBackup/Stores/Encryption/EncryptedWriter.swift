#if Security
    import Crypto
    import MarbleEnvironment

    /// Encrypts a file as it is written, a chunk at a time.
    final class EncryptedWriter: FileStoreWriter {
        private let stored: any FileStoreWriter
        private let key: SymmetricKey
        private let path: String
        private var chunkCount: UInt64 = 0
        /// The unsealed bytes. A full chunk waits here too, because it may turn out to be the last.
        private var rest: [UInt8] = []

        init(_ stored: any FileStoreWriter, key: BackupKey, path: String) throws(FileSystemError) {
            self.stored = stored
            self.path = path
            let salt = SymmetricKey(size: .bits256).withUnsafeBytes { Array($0) }
            self.key = EncryptedFormat.key(key, salt: salt, path: path)
            try Self.append(salt, to: stored)
        }

        func append(_ bytes: UnsafeRawBufferPointer) throws(FileSystemError) {
            var bytes = bytes[...]
            while rest.count + bytes.count > EncryptedFormat.chunkByteCount {
                let count = EncryptedFormat.chunkByteCount - rest.count
                if rest.isEmpty {
                    try seal(UnsafeRawBufferPointer(rebasing: bytes.prefix(count)), isLast: false)
                } else {
                    rest += bytes.prefix(count)
                    try sealRest(isLast: false)
                }
                bytes = bytes.dropFirst(count)
            }
            rest += bytes
        }

        func finish() throws(FileSystemError) {
            try sealRest(isLast: true)
            try stored.finish()
        }

        func abandon() { stored.abandon() }

        private func sealRest(isLast: Bool) throws(FileSystemError) {
            try rest.withUnsafeBufferPointer { (bytes) throws(FileSystemError) in
                try seal(UnsafeRawBufferPointer(bytes), isLast: isLast)
            }
            rest.removeAll(keepingCapacity: true)
        }

        private func seal(_ bytes: UnsafeRawBufferPointer, isLast: Bool) throws(FileSystemError) {
            let box: AES.GCM.SealedBox
            do {
                box = try AES.GCM.seal(
                    bytes, using: key,
                    nonce: EncryptedFormat.nonce(chunk: chunkCount, isLast: isLast))
            } catch {
                throw FileSystemError(.io, .write, path, reason: "encryption failed: \(error)")
            }
            chunkCount += 1
            try Self.append(Array(box.ciphertext), to: stored)
            try Self.append(Array(box.tag), to: stored)
        }

        private static func append(
            _ bytes: [UInt8], to stored: any FileStoreWriter
        ) throws(FileSystemError) {
            try bytes.withUnsafeBufferPointer { (bytes) throws(FileSystemError) in
                try stored.append(UnsafeRawBufferPointer(bytes))
            }
        }
    }
#endif
