#if Security
    import NIOCore
    import NIOSSL

    #if canImport(Glibc)
        import Glibc
    #elseif canImport(Musl)
        import Musl
    #elseif canImport(Darwin)
        import Darwin
    #endif

    /// A handshake that failed since this end refused the peer's certificate, with when that is valid.
    struct CertificateRefusal: Error {
        let cause: any Error
        /// In seconds since 1970, as the certificate says.
        let notValidBefore: Int
        let notValidAfter: Int

        /// The error with the peer's certificate, where that is the reason; else the error as it is.
        static func examine(_ error: any Error, _ context: ChannelHandlerContext) -> any Error {
            guard TLSFailure.libraryName(of: error) == TLSFailure.refusedCertificate,
                let certificate = try? context.pipeline.syncOperations.nioSSL_peerCertificate()
            else { return error }
            return CertificateRefusal(
                cause: error, notValidBefore: Int(certificate.notValidBefore),
                notValidAfter: Int(certificate.notValidAfter))
        }

        /// - Parameter now: in seconds since 1970.
        func explain(now: Int) -> (reason: String, remedy: String) {
            if now > notValidAfter {
                return (
                    "the peer's certificate has expired", "renew it, or set this machine's clock"
                )
            }
            if now < notValidBefore {
                return ("the peer's certificate isn't valid yet", "set the clocks of both machines")
            }
            return (
                "the peer's certificate isn't signed by a trusted root",
                "\(ConnectionRemedy.checkRoots)"
            )
        }
    }

    /// What went wrong with TLS, in plain words and with what to check.
    package struct TLSFailure: CustomStringConvertible {
        let reason: String
        let remedy: String

        /// - Returns: `nil` for an error that isn't one of TLS.
        init?(_ error: any Error) {
            switch error {
            case let refusal as CertificateRefusal:
                (reason, remedy) = refusal.explain(now: time(nil))
            case NIOSSLError.uncleanShutdown:
                (reason, remedy) = (
                    "it was closed without a close_notify", "the peer may have stopped: try again"
                )
            case NIOSSLError.handshakeFailed(let failure):
                (reason, remedy) = Self.explain(failure)
            case NIOSSLError.unableToValidateCertificate, is NIOSSLExtraError:
                (reason, remedy) = (
                    "its certificate doesn't match the host name or address (\(error))",
                    "use one of the certificate's names, or set the server name to one of them"
                )
            case let failure as BoringSSLError:
                (reason, remedy) = Self.explain(failure)
            default:
                return nil
            }
        }

        package var description: String { "\(reason); \(remedy)" }

        fileprivate static let refusedCertificate = "CERTIFICATE_VERIFY_FAILED"
        private static let missingCertificate = "PEER_DID_NOT_RETURN_A_CERTIFICATE"

        /// The library's names for the failures that certificates or settings cause.
        private static let mismatches: Set<String> = [
            refusedCertificate, missingCertificate, "WRONG_VERSION_NUMBER", "UNSUPPORTED_PROTOCOL",
            "TLSV1_ALERT_PROTOCOL_VERSION", "TLSV1_ALERT_CERTIFICATE_REQUIRED",
            "TLSV1_ALERT_UNKNOWN_CA", "SSLV3_ALERT_CERTIFICATE_EXPIRED",
            "SSLV3_ALERT_BAD_CERTIFICATE", "SSLV3_ALERT_CERTIFICATE_UNKNOWN",
            "SSLV3_ALERT_UNSUPPORTED_CERTIFICATE", "SSLV3_ALERT_HANDSHAKE_FAILURE",
            "TLSV1_ALERT_DECRYPT_ERROR",
        ]

        /// Whether every handshake will fail like this one until a certificate or a setting changes.
        package static func isMismatch(_ error: any Error) -> Bool {
            switch error {
            case is CertificateRefusal, NIOSSLError.unableToValidateCertificate,
                is NIOSSLExtraError:
                return true
            case NIOSSLError.handshakeFailed(let failure):
                return isMismatch(failure)
            case BoringSSLError.sslError(let stack):
                return stack.contains { mismatches.contains(libraryName($0)) }
            default:
                return false
            }
        }

        /// Whether the error comes from the TLS handler.
        static func isRaisedByTLS(_ error: any Error) -> Bool {
            error is NIOSSLError || error is BoringSSLError || error is NIOSSLExtraError
                || error is CertificateRefusal
        }

        /// Whether this end has refused what the peer has shown, or not shown, as its certificate.
        static func isAboutCertificate(_ error: any Error) -> Bool {
            error is CertificateRefusal
                || [refusedCertificate, missingCertificate].contains(libraryName(of: error))
        }

        /// The library's name for why a handshake failed; nil for other errors.
        fileprivate static func libraryName(of error: any Error) -> String? {
            guard case NIOSSLError.handshakeFailed(.sslError(let stack)) = error else { return nil }
            return stack.first.map(libraryName)
        }

        private static func explain(_ error: BoringSSLError) -> (String, String) {
            guard case .sslError(let stack) = error, let first = stack.first else {
                return ("\(error)", "check both ends' TLS settings")
            }
            let name = libraryName(first)
            switch name {
            case refusedCertificate:
                // Without the certificate nothing more is known.
                return (
                    "the peer's certificate can't be trusted",
                    "\(ConnectionRemedy.checkRoots), and the certificate's dates"
                )
            case "WRONG_VERSION_NUMBER":
                return (
                    "the peer responded in plaintext",
                    "check that it uses TLS on this port, or \(ConnectionRemedy.omitTLS)"
                )
            case "EOF during handshake":
                return (
                    "it closed the connection during the handshake",
                    "check that it uses TLS, and whether it requires a client certificate"
                )
            case "TLSV1_ALERT_CERTIFICATE_REQUIRED", missingCertificate:
                return (
                    "a client certificate is required", "\(ConnectionRemedy.presentCertificate)"
                )
            case "SSLV3_ALERT_CERTIFICATE_EXPIRED":
                return (
                    "the peer refused the presented certificate: it has expired",
                    "renew it, or set the peer's clock"
                )
            case "TLSV1_ALERT_UNKNOWN_CA":
                return (
                    "the peer refused the presented certificate: it doesn't trust the issuing CA",
                    "check the roots that the peer trusts"
                )
            case "SSLV3_ALERT_BAD_CERTIFICATE", "SSLV3_ALERT_CERTIFICATE_UNKNOWN":
                return (
                    "the peer refused the presented certificate (\(name))",
                    "check that the peer trusts the issuing CA, and the certificate's dates"
                )
            case "TLSV1_ALERT_PROTOCOL_VERSION", "UNSUPPORTED_PROTOCOL":
                return (
                    "client and server have no TLS version in common",
                    "both must support TLS 1.2 or later"
                )
            default:
                return (name, "check both ends' TLS settings")
            }
        }

        /// `CERTIFICATE_VERIFY_FAILED` of `Error: 268… error:1000007d:SSL routines:OPENSSL_internal:CERTIFICATE_… at …`.
        private static func libraryName(_ error: BoringSSLInternalError) -> String {
            let text = error.description
            guard let name = text.split(separator: ":").last(where: { $0.contains(" at ") }) else {
                return text.split(separator: " ").dropFirst().joined(separator: " ")
            }
            return String(name.prefix { $0 != " " })
        }
    }
#endif
