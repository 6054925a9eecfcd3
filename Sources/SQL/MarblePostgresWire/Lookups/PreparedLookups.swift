internal import MarbleArrow
internal import MarblePostgresValues
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOCore

/// A prepared statement that has just run as a `PointLookup` could, with what its next execution needs.
final class PreparedLookup: Sendable {
    let plan: PointLookup
    fileprivate let statement: TypedStatement
    fileprivate let formats: [ValueFormat]
    fileprivate let style: TextStyle
    fileprivate let encoder: RowEncoder
    fileprivate let tag: CommandTag
    fileprivate let description: ByteBuffer

    init?(_ plan: PointLookup, runBy portal: Portal, style: TextStyle) {
        guard let statement = portal.statement.plan?.typed, let formats = portal.formats,
            let encoder = portal.encoder
        else { return nil }
        (self.plan, self.statement, self.formats) = (plan, statement, formats)
        (self.style, self.encoder, tag) = (style, encoder, portal.statement.tag)
        var description = ByteBuffer()
        encoder.writeDescription(to: &description)
        self.description = description
    }
}

/// The lookups that an idle connection's socket may pass to a `LookupQueue`, instead of waking its session.
struct PreparedLookups: Sendable {
    /// By the names of their statements.
    var named: [String: PreparedLookup] = [:]
    /// Whether the permissions with which they have run are still current.
    let isPermitted: @Sendable () -> Bool
}

/// The messages `Bind`, optionally `Describe`, `Execute` and `Sync`, for a `PreparedLookup`.
struct LookupRequest: Sendable {
    let lookup: PreparedLookup
    let bytes: ByteBuffer
    private let values: [ParameterValue]
    private let isDescribed: Bool

    /// These refer to the unnamed portal, and have no row limit.
    private static let execution: ByteBuffer = ByteBuffer(
        string: "E\0\0\0\u{9}\0\0\0\0\0S\0\0\0\u{4}")
    private static let describe: ByteBuffer = ByteBuffer(string: "D\0\0\0\u{6}P\0")

    /// The answer after a cancel request.
    static var cancellation: ByteBuffer {
        var output = ByteBuffer()
        output.write(Interruptions.cancellation, as: .error)
        output.writeMessage("Z") { $0.writeInteger(UInt8(ascii: "I")) }
        return output
    }

    /// Nil unless the bytes are exactly one such request.
    init?(_ bytes: ByteBuffer, among lookups: PreparedLookups) {
        var rest = bytes
        guard let (type, length) = rest.readMultipleIntegers(as: (UInt8, Int32).self),
            type == UInt8(ascii: "B"), let body = rest.readSlice(length: Int(length) - 4)
        else { return nil }
        isDescribed = rest != Self.execution
        guard
            !isDescribed
                || rest.readSlice(length: Self.describe.readableBytes) == Self.describe
                    && rest == Self.execution,
            case .bind(let bind) = try? MessageDecoder.decode(.whole(type: type, body: body)),
            bind.portal.isEmpty, let lookup = lookups.named[bind.statement],
            bind.resultFormats == lookup.formats, lookups.isPermitted()
        else { return nil }
        (self.lookup, self.bytes, values) = (lookup, bytes, bind.parameters)
    }

    func parameters() throws -> ArrowRecordBatch? {
        try lookup.statement.ticket(values, style: lookup.style).parameters
    }

    func answer(with rows: ArrowRecordBatch) throws -> ByteBuffer {
        var output = ByteBufferAllocator().buffer(capacity: 256)
        output.writeMessage("2")
        if isDescribed { output.writeImmutableBuffer(lookup.description) }
        try lookup.encoder.write(rows, to: &output)
        Completion.complete(lookup.tag, rowCount: Int64(rows.rowCount)).write(to: &output)
        output.writeMessage("Z") { $0.writeInteger(UInt8(ascii: "I")) }
        return output
    }
}
