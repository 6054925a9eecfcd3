import MarbleArrow

/// Compares values as they are stored: a null is identical to a null, and floats and strings are compared by their bytes.
extension ArrowArray {
    /// Whether a value is identical to one of an array of the same type.
    func isIdentical(_ row: Int, to other: ArrowArray, _ otherRow: Int) -> Bool {
        let isNull: Bool = isNull(row)
        guard !isNull, !other.isNull(otherRow) else { return isNull && other.isNull(otherRow) }
        if type.isNested { return value(at: row).isIdentical(to: other.value(at: otherRow)) }
        if case .bool = type { return bool(at: row) == other.bool(at: otherRow) }
        return withBytes(at: row) { bytes in
            other.withBytes(at: otherRow) { ChunkKeys.compare(bytes, $0) == 0 }
        }
    }

    /// The same for many pairs of a row and the other array's row.
    func areIdentical(_ pairs: [RowIndex.Match], to other: ArrowArray) -> Bool {
        if nullCount == 0, other.nullCount == 0, !type.isNested {
            if type.byteWidth == 8 { return areIdentical(pairs, to: other, as: UInt64.self) }
            if type.byteWidth == 4 { return areIdentical(pairs, to: other, as: UInt32.self) }
        }
        return pairs.allSatisfy { isIdentical($0.row, to: other, $0.first) }
    }

    private func areIdentical<Word: FixedWidthInteger & BitwiseCopyable>(
        _ pairs: [RowIndex.Match], to other: ArrowArray, as word: Word.Type
    ) -> Bool {
        let width = MemoryLayout<Word>.size
        let (start, otherStart) = (offset, other.offset)
        return values.withUnsafeBytes { own in
            other.values.withUnsafeBytes { others in
                pairs.allSatisfy { row, otherRow in
                    own.loadUnaligned(fromByteOffset: (start + row) * width, as: word)
                        == others.loadUnaligned(
                            fromByteOffset: (otherStart + otherRow) * width, as: word)
                }
            }
        }
    }

    /// Hashes of the values in some rows, which are equal for identical values.
    func identityHashes(of rows: [Int32], seed: UInt64) -> [UInt64] {
        if nullCount == 0, !type.isNested, type.byteWidth == 8 {
            return hashes(of: rows, as: UInt64.self, seed: seed)
        }
        if nullCount == 0, !type.isNested, type.byteWidth == 4 {
            return hashes(of: rows, as: UInt32.self, seed: seed)
        }
        let (isNested, isBool, width): (Bool, Bool, Int?) = (
            type.isNested, type == .bool, type.byteWidth
        )
        return rows.map { number in
            let row = Int(number)
            if isNull(row) { return seed }
            if isNested {
                var hash = StableHash()
                hash.combine(value(at: row))
                return HashMix.mix(hash.value, seed)
            }
            if isBool { return HashMix.mix(bool(at: row) ? 2 : 1, seed) }
            return withBytes(at: row) { bytes in
                switch width {
                case 8: HashMix.mix(bytes.loadUnaligned(as: UInt64.self), seed)
                case 4: HashMix.mix(UInt64(bytes.loadUnaligned(as: UInt32.self)), seed)
                default: ShortBytes.hash(bytes, prefix: ShortBytes.prefix(bytes), seed: seed)
                }
            }
        }
    }

    private func hashes<Word: FixedWidthInteger & UnsignedInteger & BitwiseCopyable>(
        of rows: [Int32], as word: Word.Type, seed: UInt64
    ) -> [UInt64] {
        values.withUnsafeBytes { bytes in
            rows.map { row in
                let position: Int = (offset + Int(row)) * MemoryLayout<Word>.size
                return HashMix.mix(
                    UInt64(
                        truncatingIfNeeded: bytes.loadUnaligned(fromByteOffset: position, as: word)),
                    seed)
            }
        }
    }
}

extension ArrowValue {
    fileprivate func isIdentical(to other: ArrowValue) -> Bool {
        switch (self, other) {
        case (.double(let left), .double(let right)): left.bitPattern == right.bitPattern
        case (.text(let left), .text(let right)): left.exact == right.exact
        case (.list(let left), .list(let right)), (.structure(let left), .structure(let right)):
            left.elementsEqual(right) { $0.isIdentical(to: $1) }
        case (.map(let left), .map(let right)):
            left.elementsEqual(right) {
                $0.key.isIdentical(to: $1.key) && $0.value.isIdentical(to: $1.value)
            }
        case (.union(let leftID, let left), .union(let rightID, let right)):
            leftID == rightID && left.isIdentical(to: right)
        default: self == other
        }
    }
}
