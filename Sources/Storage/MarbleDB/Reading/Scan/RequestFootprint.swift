import MarbleQuery
package import NIOCore

/// Estimates the memory of a parsed ticket, command or action, apart from its received bytes.
package enum RequestFootprint {
    /// A shorter request needs no reservation.
    package static let freeByteCount: Int = 2 << 10
    /// A request is parsed more than once, and its strings are then decoded.
    package static let copyCount: Int = 3
    /// A value may become a column of parameters.
    private static let valueByteCount: Int = 512
    /// What a byte of a dense condition takes as tokens, as a tree and as a test.
    private static let conditionFactor: Int = 64

    /// The estimate for a JSON text, which needn't be valid.
    package static func byteCount(ofJSON json: ByteBuffer) -> Int {
        var valueCount = 0
        json.withUnsafeReadableBytes { bytes in
            var isInString = false
            var offset = 0
            while offset < bytes.count {
                switch Unicode.Scalar(bytes[offset]) {
                case "\"": isInString.toggle()
                case "\\": offset += 1
                case ",", "[", "{": if !isInString { valueCount += 1 }
                default: break
                }
                offset += 1
            }
        }
        return copyCount * json.readableBytes + valueByteCount * valueCount
    }

    /// The further memory of the condition in a table's ticket. It has a copy of a parameter for each use.
    package static func byteCount(ofConditionIn json: ByteBuffer) -> Int {
        let useCount = json.withUnsafeReadableBytes { $0.count { $0 == UInt8(ascii: "$") } }
        return conditionFactor * min(json.readableBytes, QueryLimits.textByteCountMax)
            + min(useCount * json.readableBytes, QueryLimits.parameterByteCountMax)
    }
}
