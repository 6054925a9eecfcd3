internal import CMarbleArrowData

/// Reads batches from another library's stream ("The Arrow C stream interface"). A reader is not
/// thread-safe.
public final class ArrowCStreamReader {
    /// The schema of every batch.
    public let schema: ArrowSchema
    private let stream: UnsafeMutablePointer<MarbleCStream>

    /// Moves the C struct `ArrowArrayStream` at `address` into a reader, and marks the struct as
    /// released. The stream is released when the reader is deinitialized. Throws any error that the
    /// stream reports, and `invalidArgument` if it has already been released.
    public init(from address: UnsafeMutableRawPointer) throws(ArrowError) {
        let source = address.assumingMemoryBound(to: MarbleCStream.self)
        guard source.pointee.release != nil else {
            throw ArrowError(.invalidArgument, "the C stream has been released")
        }
        stream = .allocate(capacity: 1)
        stream.initialize(to: source.pointee)
        source.pointee.release = nil
        var schema = MarbleCSchema()
        do throws(ArrowError) {
            let code = stream.pointee.get_schema?(stream, &schema) ?? -1
            guard code == 0 else { throw Self.failed(stream, code) }
            defer { schema.release?(&schema) }
            self.schema = try ArrowCSchemaImport.schema(schema)
        } catch {
            stream.pointee.release?(stream)
            stream.deallocate()
            throw error
        }
    }

    deinit {
        stream.pointee.release?(stream)
        stream.deallocate()
    }

    /// Returns the next batch, or nil at the end of the stream. Throws the stream's errors as
    /// `inputOutput`, and the errors of `ArrowCData.importRecordBatch`.
    public func next() throws(ArrowError) -> ArrowRecordBatch? {
        var array = MarbleCArray()
        let code = stream.pointee.get_next?(stream, &array) ?? -1
        guard code == 0 else { throw Self.failed(stream, code) }
        guard array.release != nil else { return nil }
        return try ArrowCArrayImport(moving: &array).batch(schema)
    }

    private static func failed(
        _ stream: UnsafeMutablePointer<MarbleCStream>, _ code: Int32
    ) -> ArrowError {
        let text = stream.pointee.get_last_error?(stream).map { String(cString: $0) }
        return ArrowError(
            .inputOutput, "the C stream failed with code \(code): \(text ?? "no error message")")
    }
}
