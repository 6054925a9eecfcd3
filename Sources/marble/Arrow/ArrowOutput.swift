import ArgumentParser
import Foundation
import MarbleArrow

/// A stream or file that is being written.
struct ArrowOutput {
    enum Format: String, ExpressibleByArgument, CaseIterable {
        case file, stream

        /// The format that a file's name stands for; nil if it is another one's.
        init?(extensionOf path: String) {
            switch URL(filePath: path).pathExtension.lowercased() {
            case "arrow", "feather", "ipc": self = .file
            case "arrows": self = .stream
            default: return nil
            }
        }

        /// The format that an output's name, or its kind of file, asks for; nil if neither says anything.
        init?(output: String) {
            if let format = Self(extensionOf: output) {
                self = format
                return
            }
            // What goes to a pipe or a device is read as it comes.
            guard OutputFile.isStream(output) else { return nil }
            self = .stream
        }
    }

    private enum Writer {
        case file(ArrowFileWriter)
        case stream(ArrowStreamWriter)
    }

    private let path: String
    private let output: OutputFile
    private var writer: Writer

    init(
        path: String, format: Format, schema: ArrowSchema, compression: ArrowCompression,
        metadata: ArrowMetadata
    ) throws {
        self.path = path
        switch format {
        case .file:
            writer = .file(
                ArrowFileWriter(schema: schema, compression: compression, metadata: metadata))
        case .stream:
            writer = .stream(ArrowStreamWriter(schema: schema, compression: compression))
        }
        output = try OutputFile(path: path)
    }

    mutating func write(_ batch: ArrowRecordBatch) throws {
        do {
            switch writer {
            case .file(var file):
                try file.write(batch)
                try output.write(file.takeBytes())
                writer = .file(file)
            case .stream(var stream):
                try stream.write(batch)
                try output.write(stream.takeBytes())
                writer = .stream(stream)
            }
        } catch let error as ArrowError {
            throw ArrowToolError(message: "\(path): \(error.message)")
        }
    }

    mutating func finish() throws {
        switch writer {
        case .file(var file):
            file.finish()
            try output.write(file.takeBytes())
        case .stream(var stream):
            stream.finish()
            try output.write(stream.takeBytes())
        }
        try output.finish()
    }

    /// Removes the unfinished output.
    func discard() { output.discard() }
}
