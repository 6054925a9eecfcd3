/// The remedies in messages about TLS and credentials. They are worded for programs that use the library, so the command line
/// substitutes its own flags for them.
package enum ConnectionRemedy: String, CaseIterable, CustomStringConvertible {
    case sendCredentials =
        "send the header authorization: Bearer TOKEN, or log in with user and password"
    case useTLS = "connect with TLS"
    case omitTLS = "connect without TLS"
    case checkRoots = "check the trusted roots"
    case presentCertificate = "give the client a certificate and its key"

    package var description: String { rawValue }
}
