#if Security
    import Crypto
    import Foundation
    package import MarbleEnvironment

    /// The master key of encrypted backups. It is used only to derive other keys.
    package struct BackupKey: Sendable {
        private let secret: SymmetricKey

        private static let byteCount = 32

        /// Reads a key from its file: 32 random bytes in base64.
        package init(
            file path: String, fileSystem: any FileSystem = PosixFileSystem()
        ) throws(BackupError) {
            let text: [UInt8]
            do throws(FileSystemError) {
                text = try fileSystem.readAll(path, byteCountMax: 4096)
            } catch {
                throw BackupError(
                    .key,
                    error.code == .notFound
                        ? "the key file \(path) does not exist; \(Self.remedy(path))"
                        : "the key file cannot be read: \(error.message)")
            }
            let line = String(decoding: text, as: UTF8.self)
                .trimmingCharacters(in: .whitespacesAndNewlines)
            guard let bytes = Data(base64Encoded: line), bytes.count == Self.byteCount else {
                throw BackupError(
                    .key,
                    "\(path) does not contain a key of \(Self.byteCount) bytes in base64; \(Self.remedy(path))"
                )
            }
            secret = SymmetricKey(data: bytes)
        }

        private static func remedy(_ path: String) -> String {
            "for a new backup location, generate a key with: (umask 077; head -c \(byteCount) /dev/urandom | base64 > \(path))"
        }

        /// A fingerprint that identifies the key without revealing it.
        var id: String {
            derived(for: "marble backup key").withUnsafeBytes { Hexadecimal.text(of: $0.prefix(8)) }
        }

        /// A key for one purpose.
        func derived(for purpose: String, salt: [UInt8] = []) -> SymmetricKey {
            HKDF<SHA256>.deriveKey(
                inputKeyMaterial: secret, salt: salt, info: Data(purpose.utf8),
                outputByteCount: Self.byteCount)
        }
    }
#endif
