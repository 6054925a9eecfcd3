import ArgumentParser
import MarbleArrow

struct ArrowConvertCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "convert",
        abstract: "Converts between the stream and file formats, or changes the compression.",
        discussion: """
            The output's extension selects the format: .arrows is a stream; .arrow, .feather and \
            .ipc are files. Standard output, pipes and devices receive a stream. --to overrides \
            the format. An output file is created or replaced atomically when complete; pipes \
            and devices are written incrementally.
            """)

    @Argument(help: "An Arrow IPC stream or file, or - for standard input.")
    var input: String

    @Argument(help: "The output path, or - for standard output.")
    var output: String

    @Option(help: "The output format.")
    var to: ArrowOutput.Format?

    @Option(
        help: "The buffer compression: none, lz4, zstd, or zstd:LEVEL (default: none).",
        transform: ArrowCompression.init(argument:))
    var compression = ArrowCompression.none

    @Option(help: "The maximum number of rows to write.")
    var limit: Int?

    func validate() throws {
        if let limit, limit < 0 { throw ValidationError("--limit must not be negative.") }
        guard to != nil || ArrowOutput.Format(output: output) != nil else {
            throw ValidationError(
                "the name \(output) doesn't indicate whether to write a file (.arrow, .feather) or a stream "
                    + "(.arrows); specify --to file or --to stream.")
        }
    }

    func run() throws {
        var source = try ArrowInput(path: input, limit: limit)
        var target = try ArrowOutput(
            path: output, format: to ?? ArrowOutput.Format(output: output) ?? .stream,
            schema: source.schema, compression: compression,
            metadata: source.fileMetadata)
        defer { target.discard() }
        while let batch = try source.next() { try target.write(batch) }
        try target.finish()
    }
}

extension ArrowCompression {
    /// Reads what the command line calls a compression.
    fileprivate init(argument: String) throws {
        switch argument {
        case "none": self = .none
        case "lz4": self = .lz4
        case "zstd": self = .zstd
        default:
            let parts = argument.split(separator: ":", omittingEmptySubsequences: false)
            guard parts.count == 2, parts[0] == "zstd", let level = Int(parts[1]) else {
                throw ValidationError("the compression must be none, lz4, zstd or zstd:LEVEL")
            }
            let levels = Self.zstdLevels
            guard levels.contains(level) else {
                throw ValidationError(
                    "the zstd level must be from \(levels.lowerBound) to \(levels.upperBound)")
            }
            self = .zstd(level: level)
        }
    }
}
