internal import MarbleArrow

/// Translates the messages of one schema.
protocol TypedReader: AnyObject {
    /// The type of a whole message, as a field without a name.
    var root: ArrowField { get }
    func append(_ message: Bytes, for destination: Destination, to text: inout RowText) throws
}
