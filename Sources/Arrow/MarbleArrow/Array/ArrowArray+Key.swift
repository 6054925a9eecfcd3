extension ArrowArray {
    /// Appends an order-preserving encoding of a value: comparing encodings lexicographically, as
    /// unsigned bytes, is equivalent to comparing the values.
    ///
    /// The encoding is prefix-free within a type, so a composite key is the concatenation of its
    /// columns' encodings. See `docs/formats/keys.md`. Traps if the row is null or out of bounds,
    /// or if the type is not ordered (`ArrowType.isOrdered`).
    public func appendKeyBytes(_ row: Int, to key: inout [UInt8]) {
        precondition(!isNull(row), "a key can't contain nulls")
        switch physicalType {
        case .bit: key.append(bool(at: row) ? 1 : 0)
        case .int8: ArrowKeyBytes.append(load(Int8.self, row), to: &key)
        case .int16: ArrowKeyBytes.append(load(Int16.self, row), to: &key)
        case .int32, .decimal32: ArrowKeyBytes.append(load(Int32.self, row), to: &key)
        case .int64, .decimal64: ArrowKeyBytes.append(load(Int64.self, row), to: &key)
        case .uint8: ArrowKeyBytes.append(load(UInt8.self, row), to: &key)
        case .uint16: ArrowKeyBytes.append(load(UInt16.self, row), to: &key)
        case .uint32: ArrowKeyBytes.append(load(UInt32.self, row), to: &key)
        case .uint64: ArrowKeyBytes.append(load(UInt64.self, row), to: &key)
        case .float16: ArrowKeyBytes.append(floatBits: load(UInt16.self, row), to: &key)
        case .float32: ArrowKeyBytes.append(floatBits: load(UInt32.self, row), to: &key)
        case .float64: ArrowKeyBytes.append(floatBits: load(UInt64.self, row), to: &key)
        case .decimal128: ArrowKeyBytes.append(load(Int128.self, row), to: &key)
        case .decimal256: ArrowKeyBytes.append(decimal256(at: row), to: &key)
        case .fixedSizeBinary: withBytes(at: row) { key.append(contentsOf: $0) }
        case .variable32, .variable64, .view:
            withBytes(at: row) { ArrowKeyBytes.append(escaping: $0, to: &key) }
        case .dayTime, .monthDayNano, .nested: wrongType("key")
        }
    }
}

extension ArrowArray {
    /// What `appendKeyBytes` gives for all rows, one after the other, and how many bytes each has; nil for types whose
    /// keys differ in length. Traps if a row is null.
    package var fixedWidthKeys: (bytes: [UInt8], width: Int)? {
        precondition(nullCount == 0, "a key can't contain nulls")
        switch physicalType {
        case .int8: return keys(Int8.self) { $0 ^ .min }
        case .int16: return keys(Int16.self) { $0 ^ .min }
        case .int32, .decimal32: return keys(Int32.self) { $0 ^ .min }
        case .int64, .decimal64: return keys(Int64.self) { $0 ^ .min }
        case .uint8: return keys(UInt8.self) { $0 }
        case .uint16: return keys(UInt16.self) { $0 }
        case .uint32: return keys(UInt32.self) { $0 }
        case .uint64: return keys(UInt64.self) { $0 }
        case .float32: return keys(UInt32.self) { $0 >> 31 == 0 ? $0 ^ 1 << 31 : ~$0 }
        case .float64: return keys(UInt64.self) { $0 >> 63 == 0 ? $0 ^ 1 << 63 : ~$0 }
        case .decimal128: return keys(Int128.self) { $0 ^ .min }
        case .fixedSizeBinary:
            guard let width = type.byteWidth else { return nil }
            let bytes = UnsafeRawBufferPointer(
                start: valuesBase + offset * width, count: length * width)
            return (Array(bytes), width)
        default: return nil
        }
    }

    @inline(__always)
    private func keys<Number: FixedWidthInteger & BitwiseCopyable>(
        _ type: Number.Type, _ key: (Number) -> Number
    ) -> (bytes: [UInt8], width: Int) {
        let width = MemoryLayout<Number>.size
        let bytes = [UInt8](unsafeUninitializedCapacity: length * width) { target, count in
            let target = UnsafeMutableRawBufferPointer(target)
            for row in 0..<length {
                target.storeBytes(
                    of: key(load(type, row)).bigEndian, toByteOffset: row * width, as: type)
            }
            count = length * width
        }
        return (bytes, width)
    }

    /// The row that has a key, as `appendKeyBytes` gives it, among rows whose keys ascend; nil if none of them has.
    package func findKey(_ key: UnsafeRawBufferPointer, in rows: Range<Int>) -> Int? {
        precondition(rows.lowerBound >= 0 && rows.upperBound <= length, "no such rows")
        switch physicalType {
        case .int64, .decimal64:
            return find(key, Int64.self, in: rows) { $0 ^ .min }
        case .int32, .decimal32:
            return find(key, Int32.self, in: rows) { $0 ^ .min }
        case .uint64: return find(key, UInt64.self, in: rows) { $0 }
        case .fixedSizeBinary:
            return search(rows) { row in withBytes(at: row) { Self.compare($0, key) } }
        default:
            var found: [UInt8] = []
            found.reserveCapacity(key.count + 16)
            return search(rows) { row in
                found.removeAll(keepingCapacity: true)
                appendKeyBytes(row, to: &found)
                return found.withUnsafeBytes { Self.compare($0, key) }
            }
        }
    }

    /// Looks for a number without a branch that the processor would have to guess.
    @inline(__always)
    private func find<Number: FixedWidthInteger & BitwiseCopyable>(
        _ key: UnsafeRawBufferPointer, _ type: Number.Type, in rows: Range<Int>,
        number: (Number) -> Number
    ) -> Int? {
        guard key.count == MemoryLayout<Number>.size, !rows.isEmpty else { return nil }
        let wanted = number(Number(bigEndian: key.loadUnaligned(as: type)))
        var (low, count) = (rows.lowerBound, rows.count)
        while count > 1 {
            let half = count / 2
            low = load(type, low + half) <= wanted ? low + half : low
            count -= half
        }
        return load(type, low) == wanted ? low : nil
    }

    /// - Parameter order: of a row's key beside the wanted one: negative, zero or positive.
    @inline(__always)
    private func search(_ rows: Range<Int>, order: (Int) -> Int) -> Int? {
        var low = rows.lowerBound
        var high = rows.upperBound
        while low < high {
            let middle = (low + high) / 2
            let order = order(middle)
            if order == 0 { return middle }
            if order < 0 { low = middle + 1 } else { high = middle }
        }
        return nil
    }

    /// As `memcmp`, a beginning before what is longer; mostly by the first eight bytes.
    @inline(__always)
    private static func compare(
        _ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer
    ) -> Int {
        let shared = min(left.count, right.count)
        var offset = 0
        while shared - offset >= 8 {
            let one = UInt64(bigEndian: left.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            let other = UInt64(
                bigEndian: right.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            if one != other { return one < other ? -1 : 1 }
            offset += 8
        }
        while offset < shared {
            if left[offset] != right[offset] { return left[offset] < right[offset] ? -1 : 1 }
            offset += 1
        }
        return left.count - right.count
    }
}
