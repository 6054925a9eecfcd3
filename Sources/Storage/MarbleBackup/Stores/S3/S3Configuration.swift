#if Security
    import Foundation
    package import MarbleEnvironment

    /// The address of a bucket and its credentials, from the environment variables and the credentials file of the AWS CLI.
    package struct S3Configuration: Sendable {
        var bucket: String
        /// Precedes all keys. It is empty or ends with a slash.
        var prefix: String
        /// `https://…` or `http://…`; `nil` for Amazon S3.
        var endpoint: URL?
        var region: String
        var credentials: S3Credentials
        /// The CA certificates for the server (PEM); `nil` for the system trust store.
        var authoritiesPath: String?

        package static let scheme = "s3://"

        /// - Parameters:
        ///   - address: `s3://BUCKET` or `s3://BUCKET/PREFIX`.
        ///   - endpoint: the server's URL; `nil` for the URL in the environment, or else Amazon S3.
        package init(
            address: String, endpoint: String?, environment: [String: String],
            fileSystem: any FileSystem = PosixFileSystem()
        ) throws(BackupError) {
            // Secrets that were stored from a file often end with a line break.
            let environment = environment.mapValues {
                $0.trimmingCharacters(in: .whitespacesAndNewlines)
            }.filter { !$0.value.isEmpty }
            let parts = address.dropFirst(Self.scheme.count).split(
                separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
            guard address.hasPrefix(Self.scheme), let bucket = parts.first, !bucket.isEmpty else {
                throw BackupError(
                    .configuration, "\(address) has no bucket name; use s3://BUCKET/PREFIX")
            }
            self.bucket = String(bucket)
            let path = parts.dropFirst().joined().split(separator: "/").joined(separator: "/")
            prefix = path.isEmpty ? "" : path + "/"
            region = environment["AWS_REGION"] ?? environment["AWS_DEFAULT_REGION"] ?? "us-east-1"
            authoritiesPath = environment["AWS_CA_BUNDLE"]
            credentials = try Self.credentials(environment, fileSystem)
            let endpoint =
                endpoint ?? environment["AWS_ENDPOINT_URL_S3"] ?? environment["AWS_ENDPOINT_URL"]
            self.endpoint = try endpoint.map { (text) throws(BackupError) in
                guard let url = URL(string: text), ["http", "https"].contains(url.scheme),
                    url.host()?.isEmpty == false, (1...65535).contains(url.port ?? 80),
                    url.query() == nil, url.user() == nil
                else {
                    throw BackupError(
                        .configuration,
                        "\(text) is not a valid endpoint URL; use http://HOST:PORT or https://HOST")
                }
                return url
            }
        }

        private static func credentials(
            _ environment: [String: String], _ fileSystem: any FileSystem
        ) throws(BackupError) -> S3Credentials {
            if let id = environment["AWS_ACCESS_KEY_ID"],
                let secret = environment["AWS_SECRET_ACCESS_KEY"]
            {
                return S3Credentials(
                    accessKeyID: id, secretAccessKey: secret,
                    sessionToken: environment["AWS_SESSION_TOKEN"])
            }
            guard environment["AWS_ACCESS_KEY_ID"] == nil else {
                throw BackupError(
                    .configuration,
                    "AWS_ACCESS_KEY_ID is set without AWS_SECRET_ACCESS_KEY; set both or neither")
            }
            let path =
                environment["AWS_SHARED_CREDENTIALS_FILE"]
                ?? environment["HOME"].map { "\($0)/.aws/credentials" }
            let profile = environment["AWS_PROFILE"] ?? "default"
            if let path, let text = try read(path, fileSystem) {
                let values = Self.values(
                    ofProfile: profile, in: String(decoding: text, as: UTF8.self))
                if let id = values["aws_access_key_id"],
                    let secret = values["aws_secret_access_key"]
                {
                    return S3Credentials(
                        accessKeyID: id, secretAccessKey: secret,
                        sessionToken: values["aws_session_token"])
                }
            }
            throw BackupError(
                .configuration,
                "no credentials for the object store were found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add them to the profile [\(profile)] of \(path ?? "~/.aws/credentials")"
            )
        }

        /// `nil` if the credentials file does not exist.
        private static func read(
            _ path: String, _ fileSystem: any FileSystem
        ) throws(BackupError) -> [UInt8]? {
            do throws(FileSystemError) {
                return try fileSystem.readAll(path, byteCountMax: 1 << 20)
            } catch {
                if error.code == .notFound { return nil }
                throw BackupError(
                    .configuration, "the AWS credentials file cannot be read: \(error.message)")
            }
        }

        private static func values(ofProfile profile: String, in text: String) -> [String: String] {
            var values: [String: String] = [:]
            var isInside = false
            for line in text.split(whereSeparator: \.isNewline) {
                let line = line.trimmingCharacters(in: .whitespaces)
                if line.hasPrefix("[") {
                    isInside = line == "[\(profile)]"
                } else if isInside, let sign = line.firstIndex(of: "="), !line.hasPrefix("#") {
                    values[line[..<sign].trimmingCharacters(in: .whitespaces)] =
                        line[line.index(after: sign)...].trimmingCharacters(in: .whitespaces)
                }
            }
            return values
        }

        /// The server, the port, and the path that precedes a key.
        var server: (host: String, port: Int, isSecure: Bool, pathHead: String) {
            if let endpoint {
                let isSecure = endpoint.scheme == "https"
                let path = endpoint.path().split(separator: "/").map { "/\($0)" }.joined()
                return (
                    endpoint.host() ?? "", endpoint.port ?? (isSecure ? 443 : 80), isSecure,
                    "\(path)/\(S3Signature.encoded(bucket))/"
                )
            }
            let host = "s3.\(region).amazonaws.com" + (region.hasPrefix("cn-") ? ".cn" : "")
            // Amazon's wildcard certificate does not cover bucket names with dots.
            return bucket.contains(".")
                ? (host, 443, true, "/\(S3Signature.encoded(bucket))/")
                : ("\(bucket).\(host)", 443, true, "/")
        }
    }
#endif
