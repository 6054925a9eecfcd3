package import MarbleArrow

/// `GENERATED … AS IDENTITY`, as a column's metadata has it.
package struct ColumnIdentity: Codable, Sendable, Equatable {
    package var sequence: SequenceDefinition
    /// Whether statements can't specify values.
    package var always: Bool
    /// Whether a statement has `AS BIGINT` among the options. It isn't stored, because the column has the type.
    package var declaresBigint: Bool = false

    private enum CodingKeys: CodingKey {
        case sequence, always
    }

    package static let metadataKey: String = "marble.identity"

    package init(_ sequence: SequenceDefinition, always: Bool) {
        (self.sequence, self.always) = (sequence, always)
    }

    /// As SQL spells it.
    package var mode: String { always ? "ALWAYS" : "BY DEFAULT" }

    /// The stored name by which the column's default calls `nextval`.
    package var sequenceName: String { "marble:identity:\(sequence.id)" }
}

extension ArrowField {
    /// Nil also if the metadata is malformed, or the column has no integers.
    package var identity: ColumnIdentity? {
        get {
            guard let text = metadata[ColumnIdentity.metadataKey],
                var identity = ColumnIdentity(jsonText: text), let limits = type.integerLimits
            else { return nil }
            identity.sequence.limits = limits
            return identity
        }
        set { metadata[ColumnIdentity.metadataKey] = newValue?.jsonText }
    }

    /// The SQL expression whose value a write gives the column if it specifies none; nil for null.
    package var defaultExpression: String? {
        identity.map { "nextval(\(SequenceCall.argument(for: [$0.sequenceName])))" }
            ?? metadata["marble.default"]
    }

    /// The stored names of the sequences that its default uses.
    package var sequenceNames: [String] {
        defaultExpression.map(SequenceCall.arguments(in:))?.map(SequenceCall.storedName) ?? []
    }

    /// Whether it is an identity column or a generated one.
    package var hasGeneratedValues: Bool {
        metadata[ColumnIdentity.metadataKey] != nil || metadata[ColumnGeneration.metadataKey] != nil
    }
}

extension ArrowType {
    /// The values of a sequence that it holds; nil unless it is an integer type.
    package var integerLimits: ClosedRange<Int64>? {
        switch self {
        case .int8: -0x80...0x7F
        case .int16: -0x8000...0x7FFF
        case .int32: -0x8000_0000...0x7FFF_FFFF
        case .int64: .min ... .max
        case .uint8: 0...0xFF
        case .uint16: 0...0xFFFF
        case .uint32: 0...0xFFFF_FFFF
        case .uint64: 0 ... .max
        default: nil
        }
    }
}
