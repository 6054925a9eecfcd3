package import MarbleArrow
internal import MarbleQuery

extension ArrowType {
    package var isWholeNumber: Bool { integerLimits != nil }

    /// Whether it is an integer type of up to 32 bits, all of whose values a double holds.
    package var isNarrowInteger: Bool { isWholeNumber && byteWidth != 8 }

    /// Nil unless this is a decimal.
    var decimalDigits: (precision: Int, scale: Int)? {
        switch self {
        case .decimal32(let precision, let scale), .decimal64(let precision, let scale),
            .decimal128(let precision, let scale), .decimal256(let precision, let scale):
            (precision, scale)
        default: nil
        }
    }
}
