internal import MarbleArrow

/// Encodes DuckDB's values as bytes that compare as the values do, and decodes them to Arrow.
package enum ReserveValue {
    case signed, unsigned, float, string

    /// No entry holds so many bytes, and they suffice to compare a string with those of the entries.
    package static let byteCountMax: Int = 256

    static func supports(_ column: Column, in plan: ViewPlan) -> Bool {
        let type = plan.type(of: column)
        return type == "BLOB" || plan.isPlainlyOrdered(column) && !type.hasPrefix("TIMESTAMPTZ_NS")
    }

    /// Returns the number of bytes that it wrote.
    package func encode(_ value: UnsafeRawBufferPointer, to target: UnsafeMutablePointer<UInt8>)
        -> Int
    {
        let count = min(value.count, Self.byteCountMax)
        guard self != .string else {
            for place in 0..<count { target[place] = value[place] }
            return count
        }
        let mask: UInt8 = self == .float && value[count - 1] >= 0x80 ? 0xFF : 0
        for place in 0..<count { target[place] = value[count - 1 - place] ^ mask }
        if self != .unsigned, mask == 0 { target[0] ^= 0x80 }
        if self == .float,
            count == 4
                ? value.loadUnaligned(as: Float.self).isNaN
                : value.loadUnaligned(as: Double.self).isNaN
        {
            target.update(repeating: 0, count: count)
            (target[0], target[1]) = (0xFF, count == 4 ? 0xC0 : 0xF8)
        }
        return count
    }

    /// Nil for a type without an encoding.
    static func array(of values: [[UInt8]?], as type: ArrowType) throws -> ArrowArray? {
        func bitmap(_ isSet: ([UInt8]?) -> Bool) -> [UInt8] {
            var bits = [UInt8](repeating: 0, count: (values.count + 7) / 8)
            for row in values.indices where isSet(values[row]) { bits[row / 8] |= 1 << (row % 8) }
            return bits
        }
        func fixed(_ kind: ReserveValue, _ width: Int) -> [[UInt8]] {
            [values.flatMap { kind.decode($0 ?? [], width: width) }]
        }
        let buffers: [[UInt8]]
        switch type {
        case .bool: buffers = [bitmap { $0 == [1] }]
        case .int8: buffers = fixed(.signed, 1)
        case .int16: buffers = fixed(.signed, 2)
        case .int32, .date32: buffers = fixed(.signed, 4)
        case .int64, .timestamp: buffers = fixed(.signed, 8)
        case .decimal128: buffers = fixed(.signed, 16)
        case .uint8: buffers = fixed(.unsigned, 1)
        case .uint16: buffers = fixed(.unsigned, 2)
        case .uint32: buffers = fixed(.unsigned, 4)
        case .uint64: buffers = fixed(.unsigned, 8)
        case .float32: buffers = fixed(.float, 4)
        case .float64: buffers = fixed(.float, 8)
        case .utf8, .binary:
            var (offsets, bytes): ([Int32], [UInt8]) = ([0], [])
            for value in values {
                bytes += value ?? []
                offsets.append(Int32(bytes.count))
            }
            buffers = [offsets.withUnsafeBytes { Array($0) }, bytes]
        default: return nil
        }
        let all = ([bitmap { $0 != nil }] + buffers).map {
            $0.withUnsafeBytes { ArrowBuffer(copying: $0) }
        }
        return try ArrowArray(
            type: type, length: values.count, validity: all[0], buffers: Array(all[1...]),
            validation: .structure)
    }

    /// A decimal can be narrower in DuckDB than in Arrow.
    private func decode(_ encoded: [UInt8], width: Int) -> [UInt8] {
        var bytes = Array(encoded.prefix(width))
        let isNegative = (bytes.first ?? 0x80) < 0x80
        if self == .float, isNegative {
            bytes = bytes.map(~)
        } else if self == .signed || self == .float, !bytes.isEmpty {
            bytes[0] ^= 0x80
        }
        bytes.reverse()
        return bytes + repeatElement(isNegative ? 0xFF : 0, count: width - bytes.count)
    }
}
