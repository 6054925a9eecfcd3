/// The package trait `Security`, which adds TLS, authentication and encrypted or remote backups.
///
/// Only `make demo` builds without it, because it compiles two copies of BoringSSL.
package enum SecurityTrait {
    /// The message with which a build without the trait refuses a feature.
    package static func refusal(of feature: String) -> String {
        "this build of MarbleDB does not include \(feature). Run `make build` for the full build,"
            + " or enable the package trait Security"
    }
}
