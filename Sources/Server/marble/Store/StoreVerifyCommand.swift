import ArgumentParser
import MarbleDB
import MarbleServer

struct StoreVerifyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract:
            "Verifies the checksums of a data directory's latest snapshot and table files.",
        discussion: """
            The node may be running. A node repairs a corrupt file from another node when it \
            reads the corrupt part, or at startup. Exits with code 1 if a file is corrupt or \
            missing.
            """)

    @Argument(help: "A node's data directory.")
    var directory: String

    func run() throws {
        let verification = try StoredDatabase.reading(directory) {
            try StoredDatabase.verify(dataDirectory: directory)
        }
        for flaw in verification.flaws { try StandardOutput.line("damaged: \(flaw)") }
        for flaw in verification.otherFlaws {
            try StandardOutput.line(
                "damaged: \(flaw); no snapshot needs it, so restart the node to repair it")
        }
        let flawCount = verification.flaws.count + verification.otherFlaws.count
        guard flawCount == 0 else {
            throw ServerError(
                .dataDirectory,
                "\(flawCount) of \(verification.fileCount) files are damaged or missing")
        }
        let snapshot = verification.index.map { "the snapshot at entry \($0) and" }
        try StandardOutput.line(
            "\(snapshot ?? "there is no snapshot yet;") \(verification.fileCount) files are intact"
        )
    }
}
