import ArgumentParser
import Foundation
import MarbleArrow
import MarbleFiles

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

    private let path: String
    private let output: OutputFile
    private var writer: any BatchWriter

    init(
        path: String, format: Format, schema: ArrowSchema, compression: ArrowCompression,
        metadata: ArrowMetadata
    ) throws {
        self.path = path
        switch format {
        case .file:
            writer = ArrowFileWriter(schema: schema, compression: compression, metadata: metadata)
        case .stream:
            writer = ArrowStreamWriter(schema: schema, compression: compression)
        }
        output = try OutputFile(path: path)
    }

    mutating func write(_ batch: ArrowRecordBatch) throws {
        do {
            try writer.write(batch)
            try output.write(writer.takeBytes())
        } catch let error as ArrowError {
            throw FileError("\(path): \(error.message)")
        }
    }

    mutating func finish() throws {
        writer.finish()
        try output.write(writer.takeBytes())
        try output.finish()
    }

    /// Removes the output, unless it is finished.
    func discard() { output.discard() }
}

private protocol BatchWriter {
    mutating func write(_ batch: ArrowRecordBatch) throws
    mutating func finish()
    mutating func takeBytes() -> ArrowBuffer
}

extension ArrowFileWriter: BatchWriter {}
extension ArrowStreamWriter: BatchWriter {}
