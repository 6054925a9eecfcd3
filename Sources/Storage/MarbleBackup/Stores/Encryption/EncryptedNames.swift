#if Security
    import Crypto
    import Foundation

    /// Encrypts file names deterministically. The nonce is an HMAC of the path, so different names have different nonces.
    struct EncryptedNames: Sendable {
        private let nonceKey: SymmetricKey
        private let nameKey: SymmetricKey

        private static let nonceByteCount = 12

        init(_ key: BackupKey) {
            nonceKey = key.derived(for: "marble backup names' nonces")
            nameKey = key.derived(for: "marble backup names")
        }

        func text(of name: String, in folder: String) throws -> String {
            let path = Data("\(folder)/\(name)".utf8)
            let hash = HMAC<SHA256>.authenticationCode(for: path, using: nonceKey)
            let box = try AES.GCM.seal(
                Data(name.utf8), using: nameKey,
                nonce: AES.GCM.Nonce(data: Data(hash).prefix(Self.nonceByteCount)),
                authenticating: Data(folder.utf8))
            return Hexadecimal.text(of: Array(box.nonce) + box.ciphertext + box.tag)
        }

        /// `nil` if `text` is not an encrypted name of this folder.
        func name(of text: String, in folder: String) -> String? {
            guard let bytes = Hexadecimal.bytes(of: text),
                let box = try? AES.GCM.SealedBox(combined: bytes),
                let name = try? AES.GCM.open(box, using: nameKey, authenticating: Data(folder.utf8))
            else { return nil }
            return String(decoding: name, as: UTF8.self)
        }
    }
#endif
