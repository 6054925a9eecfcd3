/// A build with the package trait `Plaintext` instead of `Network`. It lacks TLS, authentication and encrypted or remote backups.
///
/// `make demo` builds it, because those features compile two copies of BoringSSL.
package enum PlaintextBuild {
    /// The message with which such a build refuses a feature.
    package static func refusal(of feature: String) -> String {
        "this build of MarbleDB does not include \(feature). Run `make build` for the full build,"
            + " or enable the package trait Network"
    }
}
