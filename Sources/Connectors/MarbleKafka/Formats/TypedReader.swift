internal import MarbleArrow

/// Translates the messages of one schema.
protocol TypedReader: AnyObject {
    /// The type of a whole message, as a field without a name.
    var root: ArrowField { get }
    /// The same with the names that the destination has for renamed fields; nil if the schema has no aliases.
    func aliasedRoot(for destination: Destination) -> ArrowField?
    func append(_ message: Bytes, for destination: Destination, to text: inout RowText) throws
}

extension TypedReader {
    func aliasedRoot(for destination: Destination) -> ArrowField? { nil }
}
