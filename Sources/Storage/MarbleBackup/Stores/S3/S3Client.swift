#if Security
    import Crypto
    import Foundation
    import MarbleEnvironment
    import MarbleFlight
    import NIOCore
    import NIOHTTP1
    import NIOSSL
    import Synchronization

    /// Sends signed requests to a bucket, and retries transient failures with exponential backoff.
    final class S3Client: Sendable {
        struct Call: Sendable {
            var method: HTTPMethod
            /// The object's name, or empty for the bucket.
            var key = ""
            var query: [String: String] = [:]
            var headers: [(name: String, value: String)] = []
            var body = ByteBuffer()

            /// Whether a successful response is an XML document: that of a listing, or of a multipart upload's start or completion.
            var returnsXML: Bool { method == .POST || method == .GET && key.isEmpty }
        }

        /// A request in flight.
        struct Pending: Sendable {
            let call: Call
            let answer: EventLoopFuture<HTTPResponse>
        }

        let configuration: S3Configuration
        private let connections: HTTPConnections
        /// Until the store has responded once, the address may be wrong, so fewer attempts are made.
        private let hasAnswered = Atomic(false)

        private static let pause = 0.1
        /// The last backoff is at most 12.8 seconds.
        private static let attemptCountMax = 9
        private static let firstAttemptCountMax = 4
        private static let retryAfterMax = Duration.seconds(20)
        /// No retry begins later than this after the first attempt.
        private static let patience = Duration.seconds(120)

        init(_ configuration: S3Configuration) throws(BackupError) {
            self.configuration = configuration
            let server = configuration.server
            var context: NIOSSLContext?
            if server.isSecure {
                var tls = TLSConfiguration.makeClientConfiguration()
                if let path = configuration.authoritiesPath { tls.trustRoots = .file(path) }
                do {
                    context = try NIOSSLContext(configuration: tls)
                } catch {
                    throw BackupError(
                        .configuration,
                        "the CA certificates in AWS_CA_BUNDLE cannot be loaded: \(error)")
                }
            }
            connections = HTTPConnections(host: server.host, port: server.port, tls: context)
        }

        /// An object's address, for messages.
        func location(of key: String) -> String {
            "\(S3Configuration.scheme)\(configuration.bucket)/\(key)"
        }

        /// Sends a request; `finish` waits for its response.
        func start(_ call: Call) -> Pending {
            Pending(call: call, answer: connections.send(signed(call)))
        }

        /// Waits for a response, and retries after transient failures. Throws `S3Refusal` for an error response.
        func finish(_ pending: Pending) throws -> HTTPResponse {
            var pending = pending
            var attemptCount = 1
            let startTime = ContinuousClock.now
            while true {
                let failure: any Error
                do {
                    let response = try pending.answer.wait()
                    hasAnswered.store(true, ordering: .relaxed)
                    guard let refusal = S3Refusal(response, to: pending.call) else {
                        return response
                    }
                    guard refusal.isTransient else { throw refusal }
                    failure = refusal
                } catch let refusal as S3Refusal {
                    throw refusal
                } catch {
                    if isMisconfiguration(error) { throw error }
                    failure = error
                }
                let isKnown = hasAnswered.load(ordering: .relaxed)
                guard attemptCount < (isKnown ? Self.attemptCountMax : Self.firstAttemptCountMax),
                    ContinuousClock.now - startTime < Self.patience
                else { throw failure }
                let backoff =
                    Self.pause * Double(1 << (attemptCount - 1)) * Double.random(in: 0.5...1)
                let requested = min(
                    (failure as? S3Refusal)?.retryAfter ?? .zero, Self.retryAfterMax)
                Thread.sleep(forTimeInterval: max(backoff, requested / .seconds(1)))
                attemptCount += 1
                pending = start(pending.call)
            }
        }

        /// Sends a request and waits for its response.
        func run(
            _ call: Call, _ operation: FileSystemError.Operation
        ) throws(FileSystemError) -> HTTPResponse {
            try finish(start(call), operation)
        }

        /// Like `run`; `nil` if the object doesn't exist.
        func runIfPresent(
            _ call: Call, _ operation: FileSystemError.Operation
        ) throws(FileSystemError) -> HTTPResponse? {
            do throws(FileSystemError) {
                return try run(call, operation)
            } catch {
                guard error.code == .notFound else { throw error }
                return nil
            }
        }

        func finish(
            _ pending: Pending, _ operation: FileSystemError.Operation
        ) throws(FileSystemError) -> HTTPResponse {
            do {
                return try finish(pending)
            } catch {
                throw failure(error, operation, key: pending.call.key)
            }
        }

        /// Converts the error of a request.
        func failure(
            _ error: any Error, _ operation: FileSystemError.Operation, key: String
        ) -> FileSystemError {
            if isMisconfiguration(error) {
                return FileSystemError(
                    .refused, operation, location(of: key),
                    reason:
                        "the TLS handshake with the object store at \(configuration.server.host):\(configuration.server.port) failed: \(error); check the endpoint URL, and specify the store's CA certificates with AWS_CA_BUNDLE"
                )
            }
            guard let refusal = error as? S3Refusal else {
                return FileSystemError(
                    .unavailable, operation, location(of: key),
                    reason:
                        "the object store is unreachable at \(configuration.server.host):\(configuration.server.port): \(HTTPFailure.reason(of: error))"
                )
            }
            let isMissing = refusal.status == .notFound && refusal.code != "NoSuchBucket"
            return FileSystemError(
                isMissing ? .notFound : refusal.isTransient ? .unavailable : .refused, operation,
                location(of: key), reason: refusal.reason)
        }

        /// Whether the TLS settings don't fit the store. Once it has responded, a certificate may be in the middle of its renewal.
        private func isMisconfiguration(_ error: any Error) -> Bool {
            TLSFailure.isMismatch(error) && !hasAnswered.load(ordering: .relaxed)
        }

        private func signed(_ call: Call) -> HTTPRequest {
            let server = configuration.server
            let path = server.pathHead + S3Signature.encoded(call.key, keepsSlashes: true)
            let query = call.query.map {
                "\(S3Signature.encoded($0.key))=\(S3Signature.encoded($0.value))"
            }.sorted().joined(separator: "&")
            let time = Date().formatted(.iso8601).replacing("-", with: "")
                .replacing(":", with: "")
            let bodyHash = call.body.withUnsafeReadableBytes { S3Signature.hash($0) }
            let isUsualPort = server.port == (server.isSecure ? 443 : 80)
            let host = server.host.contains(":") ? "[\(server.host)]" : server.host
            var headers = call.headers
            if call.method == .PUT {
                // A bucket with Object Lock requires a checksum, and every store accepts this one.
                let digest = call.body.withUnsafeReadableBytes { Insecure.MD5.hash(data: $0) }
                headers.append(("content-md5", Data(digest).base64EncodedString()))
            }
            headers += [
                ("host", isUsualPort ? host : "\(host):\(server.port)"),
                ("x-amz-content-sha256", bodyHash), ("x-amz-date", time),
            ]
            if let token = configuration.credentials.sessionToken {
                headers.append(("x-amz-security-token", token))
            }
            let signature = S3Signature(
                credentials: configuration.credentials, region: configuration.region)
            let authorization = signature.authorization(
                method: call.method.rawValue, path: path, query: query, headers: headers,
                bodyHash: bodyHash, time: time)
            headers += [
                ("authorization", authorization),
                ("content-length", String(call.body.readableBytes)),
            ]
            return HTTPRequest(
                method: call.method, target: query.isEmpty ? path : "\(path)?\(query)",
                headers: HTTPHeaders(headers.map { ($0.name, $0.value) }), body: call.body)
        }
    }
#endif
