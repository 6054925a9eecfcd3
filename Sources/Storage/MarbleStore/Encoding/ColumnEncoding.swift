import MarbleArrow

/// How a file represents the values of a column. Every encoding restores the exact bytes, including those of null rows, because
/// the files that are merged from these values are named by their checksums.
enum ColumnEncoding: Equatable, Sendable {
    case plain
    /// Integers or decimals in fewer bytes, which are sign-extended when they are read.
    case narrow(width: Int)
    /// Positions in the file's dictionary of the column.
    case dictionary(codeWidth: Int)

    /// The type of the stored array, which for a dictionary is that of the codes; nil if the encoding does not apply to the type.
    func storedType(of type: ArrowType) -> ArrowType? {
        switch self {
        case .plain: return type
        case .dictionary(let width):
            return DictionaryBuilder.supports(type) && width <= 2 ? Self.integer(width) : nil
        case .narrow(let width):
            guard width < type.byteWidth ?? 0 else { return nil }
            switch type {
            case .decimal64(_, let scale), .decimal128(_, let scale):
                if width == 4, 0...9 ~= scale { return .decimal32(precision: 9, scale: scale) }
                if width == 8, 0...18 ~= scale { return .decimal64(precision: 18, scale: scale) }
                return nil
            default: return type.integerSignedness == nil ? nil : Self.integer(width)
            }
        }
    }

    private static func integer(_ width: Int) -> ArrowType? {
        switch width {
        case 1: .int8
        case 2: .int16
        case 4: .int32
        default: nil
        }
    }

    /// The narrowest encoding without a dictionary for values of a type.
    ///
    /// - Parameter bitCount: The result of `NumberCoding.bitCount` for the values.
    static func narrowest(for type: ArrowType, bitCount: Int) -> ColumnEncoding {
        // Nine decimal digits hold any number of 29 bits, and eighteen hold any of 59.
        let limits: [(width: Int, bitCount: Int)] =
            type.integerSignedness == nil ? [(4, 29), (8, 59)] : [(1, 7), (2, 15), (4, 31)]
        return limits.lazy.filter { bitCount <= $0.bitCount }.map { .narrow(width: $0.width) }
            .first { $0.storedType(of: type) != nil } ?? .plain
    }
}

extension ArrowType {
    /// Whether an integer type is signed; nil for other types.
    var integerSignedness: Bool? {
        switch self {
        case .int8, .int16, .int32, .int64: true
        case .uint8, .uint16, .uint32, .uint64: false
        default: nil
        }
    }
}
