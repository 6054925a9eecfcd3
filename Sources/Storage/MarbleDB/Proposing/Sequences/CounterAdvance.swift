package import MarbleArrow
package import MarbleQuery
package import NIOCore

/// Keeps the counters of a copied table ahead of the values that are written to it.
///
/// An Arrow schema carries the definition of an identity or a `nextval` default, but not the state of its counter. A
/// table that is created from one would therefore generate the values of the copied rows again. Such a table's columns
/// are marked, and each write advances their counters. A table that SQL defines behaves as in PostgreSQL, where
/// explicit values leave the counter alone.
package enum CounterAdvance {
    static let metadataKey: String = "marble.advances_counter"

    /// A client's schema for a new table, with the mark on each column whose values are those of a counter.
    ///
    /// - Returns: nil if there is nothing to mark. A malformed message is left for its reader to refuse.
    package static func marking(_ schemaMessage: ByteBuffer) -> ByteBuffer? {
        guard let schema = try? TableDefinition.decodeSchema(schemaMessage, subject: "").0,
            schema.fields.contains(where: hasCounterValues)
        else { return nil }
        let marked: ArrowSchema = schema.replacingColumnMetadata { field in
            var metadata: ArrowMetadata = field.metadata
            if hasCounterValues(field) { metadata[metadataKey] = "true" }
            return metadata
        }
        return ByteBuffer(bytes: ArrowIPC.encodeSchema(marked))
    }

    /// Whether the values that are written to a column advance its counter.
    static func applies(to field: ArrowField) -> Bool {
        field.metadata[metadataKey] == "true" && hasCounterValues(field)
    }

    /// Whether a column stores a counter's values as they are, and not the result of a larger expression.
    private static func hasCounterValues(_ field: ArrowField) -> Bool {
        guard field.type.integerLimits != nil, let expression = field.defaultExpression,
            let argument = SequenceCall.arguments(in: expression).first
        else { return false }
        func bare(_ text: String) -> String {
            text.lowercased().filter { !$0.isWhitespace && !"()'\"".contains($0) }
        }
        return bare(expression) == bare("nextval" + argument)
    }

    /// How many values of a valid sequence must count as used, so that it returns none of those in an integer column.
    ///
    /// It is 0 for a sequence that cycles, which repeats its values anyway.
    package static func usedCount(of sequence: SequenceDefinition, covering column: ArrowArray)
        -> UInt64
    {
        guard !sequence.cycles else { return 0 }
        let first: Int64 = sequence.restart ?? sequence.initial
        let isAscending: Bool = sequence.increment > 0
        let ahead: ClosedRange<Int64> =
            isAscending ? first...sequence.highest : sequence.lowest...first
        var furthest: Int64?
        for row in 0..<column.length {
            guard let value = integer(column.value(at: row)), ahead.contains(value) else {
                continue
            }
            furthest = isAscending ? max(value, furthest ?? value) : min(value, furthest ?? value)
        }
        guard let furthest else { return 0 }
        return UInt64(clamping: (Int128(furthest) - Int128(first)) / Int128(sequence.increment) + 1)
    }

    private static func integer(_ value: ArrowValue) -> Int64? {
        if case .int(let number) = value { return number }
        guard case .uint(let number) = value else { return nil }
        return Int64(exactly: number)
    }
}
