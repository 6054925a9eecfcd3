package import MarbleArrow
package import MarbleQuery

/// Supplies the values of sequences and identity columns.
package protocol SequenceSource: Sendable {
    /// Values that no other call on any node returns.
    ///
    /// - Parameter subject: what errors call the sequence.
    func next(_ count: Int, of sequence: SequenceDefinition, subject: String) async throws
        -> [Int64]

    /// Moves the counter of a column's identity or sequence past some of the column's values, unless it is there
    /// already.
    func advanceCounter(of field: ArrowField, past values: ArrowArray) async throws
}

extension SequenceSource {
    /// Values for an identity column; nil for any other.
    package func next(_ count: Int, of field: ArrowField) async throws -> [Int64]? {
        guard let identity = field.identity else { return nil }
        return try await next(
            count, of: identity.sequence, subject: "identity column \"\(field.name)\"")
    }

    /// The same with the column's type.
    func column(for field: ArrowField, rowCount: Int) async throws -> ArrowArray? {
        guard let values = try await next(rowCount, of: field) else { return nil }
        func buffer<Value: FixedWidthInteger>(of _: Value.Type) -> ArrowBuffer {
            values.map { Value(truncatingIfNeeded: $0) }.withUnsafeBytes(ArrowBuffer.init(copying:))
        }
        let bytes: ArrowBuffer =
            switch field.type.byteWidth {
            case 1: buffer(of: Int8.self)
            case 2: buffer(of: Int16.self)
            case 4: buffer(of: Int32.self)
            default: values.withUnsafeBytes(ArrowBuffer.init(copying:))
            }
        return try ArrowArray(type: field.type, length: rowCount, validity: nil, values: bytes)
    }
}

extension SequenceSource {
    /// Moves the counter of a column's identity or sequence past some values.
    package func advanceCounter(of field: ArrowField, pastValues values: [Int64]) async throws {
        let bytes: ArrowBuffer = values.withUnsafeBytes(ArrowBuffer.init(copying:))
        try await advanceCounter(
            of: field,
            past: ArrowArray(type: .int64, length: values.count, validity: nil, values: bytes))
    }
}
