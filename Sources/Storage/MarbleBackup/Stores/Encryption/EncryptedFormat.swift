#if Security
    import Crypto

    /// The layout of an encrypted file (`docs/formats/backup.md`): a salt, then chunks with a tag each. The key is derived from
    /// the salt and the file's path, so files cannot be swapped. A chunk's nonce contains its number and whether it is the last.
    enum EncryptedFormat {
        static let saltByteCount = 32
        static let tagByteCount = 16
        static let chunkByteCount = 1 << 20
        private static let storedChunkByteCount = UInt64(chunkByteCount + tagByteCount)

        static func key(_ key: BackupKey, salt: [UInt8], path: String) -> SymmetricKey {
            key.derived(for: "marble backup file \(path)", salt: salt)
        }

        static func nonce(chunk number: UInt64, isLast: Bool) throws -> AES.GCM.Nonce {
            var bytes: [UInt8] = []
            withUnsafeBytes(of: number.littleEndian) { bytes += $0 }
            withUnsafeBytes(of: UInt32(isLast ? 1 : 0).littleEndian) { bytes += $0 }
            return try AES.GCM.Nonce(data: bytes)
        }

        /// The size of the plaintext; `nil` if no encrypted file has this size.
        static func byteCount(stored: UInt64) -> UInt64? {
            guard stored >= UInt64(saltByteCount + tagByteCount) else { return nil }
            let chunks = stored - UInt64(saltByteCount)
            let rest = chunks % storedChunkByteCount
            guard rest == 0 || rest >= UInt64(tagByteCount) else { return nil }
            return chunks - chunkCount(stored: stored) * UInt64(tagByteCount)
        }

        static func chunkCount(stored: UInt64) -> UInt64 {
            (stored - UInt64(saltByteCount) + storedChunkByteCount - 1) / storedChunkByteCount
        }

        static func offset(ofChunk number: UInt64) -> UInt64 {
            UInt64(saltByteCount) + number * storedChunkByteCount
        }
    }
#endif
