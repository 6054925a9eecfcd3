#if Security
    import Crypto
    import Foundation

    package struct S3Credentials: Sendable, Equatable {
        var accessKeyID: String
        var secretAccessKey: String
        /// Only for temporary credentials.
        var sessionToken: String?
    }

    /// Signs requests with AWS Signature Version 4.
    struct S3Signature {
        var credentials: S3Credentials
        var region: String

        private static let algorithm = "AWS4-HMAC-SHA256"

        /// The value of the header `x-amz-content-sha256`.
        static func hash(_ body: some DataProtocol) -> String {
            Hexadecimal.text(of: SHA256.hash(data: body))
        }

        /// The value of the header `Authorization`.
        ///
        /// - Parameters:
        ///   - path: percent-encoded, as it is sent.
        ///   - query: names and values, encoded, in the order of the names.
        ///   - headers: all that are signed, with lowercase names.
        ///   - time: `20261223T160306Z`, as in the header `x-amz-date`.
        func authorization(
            method: String, path: String, query: String, headers: [(name: String, value: String)],
            bodyHash: String, time: String
        ) -> String {
            let headers = headers.sorted { $0.name < $1.name }
            let names = headers.map(\.name).joined(separator: ";")
            let lines = headers.map { "\($0.name):\($0.value)\n" }.joined()
            let request = [method, path, query, lines, names, bodyHash].joined(separator: "\n")
            let date = String(time.prefix(8))
            let scope = "\(date)/\(region)/s3/aws4_request"
            let text = [Self.algorithm, time, scope, Self.hash(Data(request.utf8))]
                .joined(separator: "\n")
            var key = SymmetricKey(data: Data("AWS4\(credentials.secretAccessKey)".utf8))
            for part in [date, region, "s3", "aws4_request"] {
                key = SymmetricKey(data: Self.code(part, key))
            }
            return
                "\(Self.algorithm) Credential=\(credentials.accessKeyID)/\(scope), SignedHeaders=\(names), Signature=\(Hexadecimal.text(of: Self.code(text, key)))"
        }

        private static func code(_ text: String, _ key: SymmetricKey) -> Data {
            Data(HMAC<SHA256>.authenticationCode(for: Data(text.utf8), using: key))
        }

        /// Percent-encodes a string for a path or a query.
        static func encoded(_ text: String, keepsSlashes: Bool = false) -> String {
            var encoded = ""
            for byte in text.utf8 {
                let isPlain =
                    switch byte {
                    case UInt8(ascii: "a")...UInt8(ascii: "z"),
                        UInt8(ascii: "A")...UInt8(ascii: "Z"),
                        UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "."),
                        UInt8(ascii: "_"), UInt8(ascii: "~"):
                        true
                    case UInt8(ascii: "/"): keepsSlashes
                    default: false
                    }
                encoded +=
                    isPlain
                    ? String(UnicodeScalar(byte)) : "%" + Hexadecimal.text(of: [byte]).uppercased()
            }
            return encoded
        }
    }
#endif
