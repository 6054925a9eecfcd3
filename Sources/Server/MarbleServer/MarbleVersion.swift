/// The MarbleDB version, as reported by `marble --version` and `status`.
public enum MarbleVersion {
    /// The tag that this version gets when it is released (`docs/internals/releasing.md`).
    public static let current = "0.6.0"
}
