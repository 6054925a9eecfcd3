public import MarbleArrow
internal import MarbleArrowNIO
import NIOCore

/// Decodes the messages of a `DoGet`, `DoPut` or `DoExchange` stream into record batches whose
/// columns are zero-copy views of the received bytes.
///
/// In a service's async methods and on a client, ``FlightReader/batches`` is more convenient.
public struct FlightBatchDecoder: Sendable {
    /// The stream's schema, or `nil` until the schema message has been decoded.
    public private(set) var schema: ArrowSchema?
    /// The limit for the decompressed body of a message.
    package var uncompressedByteCountMax: Int = ArrowLimits.uncompressedByteCountMax
    private var dictionaries: ArrowDictionaries
    private let validation: ArrowValidation

    /// Creates a decoder for one stream.
    /// - Parameters:
    ///   - dictionariesByteCountMax: The maximum total size of the stream's dictionaries, which
    ///     stay in memory until the stream ends. A stream that exceeds it fails with
    ///     `resourceExhausted`.
    ///   - validation: How thoroughly batches are validated. Without full validation, reading a
    ///     value from corrupt data traps, so use a lower level only for data that is known to be
    ///     valid.
    public init(dictionariesByteCountMax: Int = 1 << 30, validation: ArrowValidation = .full) {
        dictionaries = ArrowDictionaries(byteCountMax: dictionariesByteCountMax)
        self.validation = validation
    }

    /// Decodes the next message.
    /// - Returns: The record batch, or `nil` if the message contains a schema, a dictionary, or
    ///   only `app_metadata`.
    /// - Throws: `invalidArgument` for invalid Arrow data, `unimplemented` for an unsupported
    ///   feature, or `resourceExhausted` if a limit is exceeded.
    public mutating func decode(_ data: FlightData) throws(FlightError) -> ArrowRecordBatch? {
        guard let header = data.header, header.readableBytes > 0 else {
            guard data.dataBody.readableBytes == 0 else {
                throw FlightError(
                    .invalidArgument,
                    "a message has a data_body, but no data_header that describes it")
            }
            return nil
        }
        do throws(ArrowError) {
            return try decode(
                ArrowIPC.decodeMessage(header: ArrowBuffer(header)),
                body: ArrowBuffer(data.dataBody))
        } catch {
            throw FlightError(error)
        }
    }

    private mutating func decode(
        _ message: ArrowMessage, body: ArrowBuffer
    ) throws(ArrowError) -> ArrowRecordBatch? {
        if case .schema(let schema) = message {
            guard self.schema == nil else {
                throw ArrowError(.malformed, "the stream has a second schema")
            }
            self.schema = schema
            return nil
        }
        guard let schema else {
            throw ArrowError(.malformed, "the stream has a batch before its schema")
        }
        switch message {
        case .schema: return nil
        case .dictionaryBatch(let header):
            try dictionaries.read(
                header, body: body, schema: schema, validation: validation,
                uncompressedByteCountMax: uncompressedByteCountMax)
            return nil
        case .recordBatch(let header):
            return try ArrowIPC.decodeRecordBatch(
                header: header, body: body, schema: schema, dictionaries: &dictionaries,
                validation: validation, uncompressedByteCountMax: uncompressedByteCountMax)
        }
    }
}

extension FlightError {
    /// The status of an error in Arrow data that a peer has sent.
    init(_ error: ArrowError) {
        let code: FlightStatusCode =
            switch error.code {
            case .malformed, .invalidArgument: .invalidArgument
            case .unsupportedType, .unsupportedFeature: .unimplemented
            case .limitExceeded: .resourceExhausted
            case .inputOutput: .internal
            }
        self.init(code, error.message, cause: error)
    }
}
