#if Security
    import NIOHTTP1

    /// An error response of an object store.
    struct S3Refusal: Error {
        var status: HTTPResponseStatus
        /// Such as `NoSuchBucket`; empty if the response has none.
        var code: String
        /// The delay that the store requests before a retry.
        var retryAfter: Duration?
        private var message: String
        private var region: String?

        /// The codes that the AWS SDKs retry whatever the status, and those of requests that were damaged in transit or collided.
        private static let transientCodes: Set = [
            "InternalError", "ServiceUnavailable", "SlowDown", "RequestTimeout",
            "PriorRequestNotComplete", "Throttling", "ThrottlingException", "RequestLimitExceeded",
            "BandwidthLimitExceeded", "BadDigest", "IncompleteBody", "XAmzContentSHA256Mismatch",
            "OperationAborted", "ConditionalRequestConflict",
        ]

        /// `nil` if the request succeeded.
        init?(_ response: HTTPResponse, to call: S3Client.Call) {
            let isSuccess = (200..<300).contains(response.status.code)
            if isSuccess, !call.returnsXML { return nil }
            // Status 200 can be sent before the outcome is known: the body may still be an error, or be cut off.
            let document = S3Element.parse(response.body)
            if isSuccess, let document, document.name != "Error" { return nil }
            status = response.status
            code = document?["Code"] ?? ""
            let message =
                document?["Message"]
                ?? (isSuccess ? "the response is not valid XML" : response.status.reasonPhrase)
            self.message = message.hasSuffix(".") ? String(message.dropLast()) : message
            region = response.headers.first(name: "x-amz-bucket-region") ?? document?["Region"]
            retryAfter = response.headers.first(name: "retry-after").flatMap { UInt16($0) }
                .map { .seconds($0) }
        }

        /// Whether a retry of the same request may succeed.
        var isTransient: Bool {
            if Self.transientCodes.contains(code) { return true }
            switch status.code {
            case 200..<300: return code.isEmpty
            case 501, 505: return false
            case 408, 429, 500...: return true
            default: return false
            }
        }

        var reason: String {
            let said =
                "the object store returned \(code.isEmpty ? String(status.code) : code): \(message)"
            return remedy.map { "\(said); \($0)" } ?? said
        }

        private var remedy: String? {
            let setRegion =
                "set AWS_REGION to the bucket's region" + (region.map { ", \($0)" } ?? "")
            switch code {
            case "InvalidAccessKeyId", "SignatureDoesNotMatch":
                return "check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
            case "ExpiredToken", "InvalidToken": return "renew the temporary credentials"
            case "NoSuchBucket": return "create the bucket, or specify another one"
            case "RequestTimeTooSkewed": return "correct this machine's clock"
            case "InvalidObjectState":
                return "restore the object from its archive storage class, then try again"
            case "AuthorizationHeaderMalformed", "InvalidRegionName",
                "IllegalLocationConstraintException":
                return setRegion
            default: break
            }
            switch status.code {
            case 200..<300 where code.isEmpty:
                return "check that the endpoint URL is that of an S3 API"
            case 300..<400: return setRegion
            case 403:
                return "the credentials must allow listing, reading, writing and deleting objects"
            default: return nil
            }
        }
    }
#endif
