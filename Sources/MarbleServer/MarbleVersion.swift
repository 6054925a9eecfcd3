/// The version of the database that this code is, as `marble --version` and `status` say it.
public enum MarbleVersion {
    /// The tag that this version gets when it is released (`docs/internals/releasing.md`).
    public static let current = "0.3.0"
}
