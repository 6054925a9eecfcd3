#if Security
    import Foundation
    package import MarbleEnvironment

    /// Where a bucket is and who asks, as other tools for S3 are told it: by the environment, and the file of shared credentials.
    package struct S3Configuration: Sendable {
        var bucket: String
        /// Before the names of all objects: empty, or with a slash at its end.
        var prefix: String
        /// `https://…` or `http://…`; nil for Amazon's own.
        var endpoint: URL?
        var region: String
        var credentials: S3Credentials
        /// The authorities that may sign the server's certificate (PEM); nil for the system's.
        var authoritiesPath: String?

        package static let scheme = "s3://"

        /// - Parameters:
        ///   - address: `s3://BUCKET` or `s3://BUCKET/PREFIX`.
        ///   - endpoint: the server's URL; nil for that of the environment, or Amazon.
        package init(
            address: String, endpoint: String?, environment: [String: String],
            fileSystem: any FileSystem = PosixFileSystem()
        ) throws(BackupError) {
            let environment = environment.filter { !$0.value.isEmpty }
            let parts = address.dropFirst(Self.scheme.count).split(
                separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
            guard address.hasPrefix(Self.scheme), let bucket = parts.first, !bucket.isEmpty else {
                throw BackupError(
                    .configuration, "\(address) names no bucket; write s3://BUCKET/PREFIX")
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
                    url.host()?.isEmpty == false
                else {
                    throw BackupError(
                        .configuration,
                        "\(text) is no address of a store; write http://HOST:PORT or https://HOST")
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
            let path =
                environment["AWS_SHARED_CREDENTIALS_FILE"]
                ?? environment["HOME"].map { "\($0)/.aws/credentials" }
            let profile = environment["AWS_PROFILE"] ?? "default"
            if let path, let text = try? fileSystem.readAll(path, byteCountMax: 1 << 20) {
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
                "there are no credentials for the store: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write them to the profile [\(profile)] of \(path ?? "~/.aws/credentials")"
            )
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

        /// The server, the port, and what stands before an object's name in paths.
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
            // A certificate for all buckets holds for names without dots.
            return bucket.contains(".")
                ? (host, 443, true, "/\(S3Signature.encoded(bucket))/")
                : ("\(bucket).\(host)", 443, true, "/")
        }
    }
#endif
