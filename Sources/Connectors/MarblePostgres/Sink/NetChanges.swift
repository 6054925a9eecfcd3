internal import MarbleArrow
internal import MarbleSink
internal import NIOCore

/// A change of one row of a target.
struct RowChange {
    /// The rows that one `DELETE`, `UPDATE` or `INSERT` handles. Parts are applied in their order.
    struct Part: Hashable, Comparable {
        enum Kind: String { case delete = "1", update = "2", insert = "3" }

        let kind: Kind
        /// Positions in the key. No index serves `IS NOT DISTINCT FROM`, so the rows of a part have their nulls in the same columns.
        var nulls: [Int] = []

        /// How staged rows name their part.
        var label: String { ([kind.rawValue] + nulls.map(String.init)).joined(separator: " ") }

        static func < (left: Part, right: Part) -> Bool { left.label < right.label }
    }

    let part: Part
    /// In `COPY`'s binary format.
    let values: ByteBuffer
    /// Where the values come from.
    let origin: (rows: ArrowRecordBatch, row: Int)
}

extension RowChange.Part {
    init?(label: String) {
        let words = label.split(separator: " ")
        guard let kind = words.first.flatMap({ Kind(rawValue: String($0)) }) else { return nil }
        self.init(kind: kind, nulls: words.dropFirst().compactMap { Int($0) })
    }
}

/// The combined effect of consecutive commits, with one change for each key. Rows and keys are values in `COPY`'s binary format.
struct NetChanges {
    private struct Entry {
        let key: ByteBuffer?
        let existed: Bool
        var values: ByteBuffer
        var origin: (batch: Int, row: Int)
        /// The number of copies that were added.
        var weight: Int = 0
    }

    private var batches: [ArrowRecordBatch] = []
    private var entries: [Entry] = []
    private var places: [ByteBuffer: Int] = [:]
    /// The approximate size in memory.
    private(set) var byteCount: Int = 0

    var isEmpty: Bool { entries.isEmpty }

    /// - Parameters:
    ///   - values: a `DataRow` for each row.
    ///   - keys: the same for the key's columns; nil if the table has no key.
    mutating func add(
        _ operations: ArraySlice<SinkOperation>, of rows: ArrowRecordBatch, values: ByteBuffer,
        keys: ByteBuffer?
    ) {
        var (rest, restOfKeys) = (values, keys)
        for (row, operation) in operations.enumerated() {
            let (values, key) = (rest.readDataRow(), restOfKeys?.readDataRow())
            let place = places[key ?? values] ?? entries.count
            let origin = (batches.count, row)
            if place == entries.count {
                places[key ?? values] = place
                let existed = operation.isRemoval || operation == .update
                entries.append(Entry(key: key, existed: existed, values: values, origin: origin))
            }
            (entries[place].values, entries[place].origin) = (values, origin)
            entries[place].weight += operation.isRemoval ? -1 : operation == .update ? 0 : 1
            byteCount += 256 + 2 * values.readableBytes + (key?.readableBytes ?? 0)
        }
        batches.append(rows)
    }

    /// In the order of their parts.
    var changes: [RowChange] {
        var parts: [RowChange.Part: [RowChange]] = [:]
        for entry in entries where entry.weight != 0 || entry.existed && entry.key != nil {
            let part =
                entry.weight > 0
                ? RowChange.Part(kind: .insert)
                : RowChange.Part(
                    kind: entry.weight < 0 ? .delete : .update,
                    nulls: entry.key.map(Self.nulls) ?? [])
            let change = RowChange(
                part: part, values: entry.values,
                origin: (batches[entry.origin.batch], entry.origin.row))
            parts[part, default: []] += repeatElement(change, count: max(abs(entry.weight), 1))
        }
        return parts.sorted { $0.key < $1.key }.flatMap(\.value)
    }

    private static func nulls(in key: ByteBuffer) -> [Int] {
        var (rest, rank, nulls) = (key, 0, [Int]())
        while let length = rest.readInteger(as: Int32.self) {
            if length < 0 {
                nulls.append(rank)
            } else {
                rest.moveReaderIndex(forwardBy: Int(length))
            }
            rank += 1
        }
        return nulls
    }
}

extension ByteBuffer {
    /// Removes a `DataRow`, and returns its values. An empty key has no messages.
    mutating func readDataRow() -> ByteBuffer {
        readMultipleIntegers(as: (UInt8, Int32, Int16).self).flatMap {
            readSlice(length: Int($0.1) - 6)
        } ?? self
    }
}
