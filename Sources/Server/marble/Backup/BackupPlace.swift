import ArgumentParser
import MarbleBackup

/// The arguments that specify where backups are stored.
struct BackupPlace: ParsableArguments {
    @Argument(
        help: "The backup location of one cluster: a directory, or s3://BUCKET/PREFIX.")
    var directory: String

    @Option(
        help: ArgumentHelp(
            "The URL of an S3-compatible store (default: AWS_ENDPOINT_URL, or Amazon S3).",
            valueName: "url"))
    var endpointUrl: String?

    @Option(
        help: ArgumentHelp(
            "The encryption key; the first backup determines whether a location is encrypted.",
            valueName: "file"))
    var keyFile: String?

    var location: BackupLocation {
        BackupLocation(address: directory, endpointURL: endpointUrl, keyPath: keyFile)
    }

    func validate() throws {
        let isBucket = location.isBucket
        guard endpointUrl == nil || isBucket else {
            throw ValidationError(
                "--endpoint-url requires a location of the form s3://BUCKET/PREFIX")
        }
        // A mistyped URL would otherwise create a local directory.
        guard isBucket || !directory.contains("://") && !directory.lowercased().hasPrefix("s3:")
        else {
            throw ValidationError(
                "\(directory) is not a supported backup location; specify a directory, or s3://BUCKET/PREFIX"
            )
        }
    }
}
