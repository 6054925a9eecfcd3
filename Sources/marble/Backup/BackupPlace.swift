import ArgumentParser
import MarbleBackup

/// The arguments that specify where backups are stored.
struct BackupPlace: ParsableArguments {
    @Argument(
        help: "The place with the backups of one cluster: a directory, or s3://BUCKET/PREFIX.")
    var directory: String

    @Option(
        help: ArgumentHelp(
            "The store of s3://…, if it isn't Amazon's; without it, AWS_ENDPOINT_URL.",
            valueName: "url"))
    var endpointUrl: String?

    @Option(
        help: ArgumentHelp(
            "The file with the key that encrypts the backups; the first one decides that they are encrypted.",
            valueName: "file"))
    var keyFile: String?

    var location: BackupLocation {
        BackupLocation(address: directory, endpointURL: endpointUrl, keyPath: keyFile)
    }

    func validate() throws {
        let isBucket = location.isBucket
        guard endpointUrl == nil || isBucket else {
            throw ValidationError("--endpoint-url goes with s3://BUCKET/PREFIX")
        }
        // A folder of such a name would be on this machine.
        guard isBucket || !directory.contains("://") && !directory.lowercased().hasPrefix("s3:")
        else {
            throw ValidationError(
                "backups can't be kept at \(directory): write a directory, or s3://BUCKET/PREFIX")
        }
    }
}
