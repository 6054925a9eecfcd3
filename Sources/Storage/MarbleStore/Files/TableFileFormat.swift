import MarbleArrow
import MarbleEnvironment

/// The constants and the grammar that reader and writer of a table's file share; `docs/formats/table-file.md`
/// describes it. Numbers are little-endian, every section begins at a multiple of 8.
enum TableFileFormat {
    /// The key in the file's metadata that says where the index lies: "OFFSET BYTECOUNT CHECKSUM". In an encoded file, the
    /// byte count and the checksum of the encoding index follow.
    static let indexMetadataKey = "marble.index"
    /// The key in the metadata of an encoded field that names the column's type in the table.
    static let typeMetadataKey = "marble.type"

    enum Section: UInt32 {
        /// The first and the last key, each behind its byte count (UInt32).
        case keyRange = 1
        /// For each batch its rows (UInt32) and a checksum for each column (UInt32).
        case batches = 2
        /// For each batch the first eight bytes of every `sampleDistance`th key, as a number.
        case keySamples = 3
        /// A `KeyFilter`.
        case keyFilter = 4
        /// For each batch what is known of the values of each column.
        case statistics = 5
    }

    /// What a file's name ends with: by its checksum it is known on all nodes.
    static func nameEnd(checksum: UInt32) -> String {
        let digits = String(checksum, radix: 16)
        return "-\(String(repeating: "0", count: 8 - digits.count))\(digits).arrow"
    }

    static let sectionHeadByteCount = 16
    static let sampleDistance = 128

    static func sampleCount(rowCount: Int) -> Int {
        (rowCount + sampleDistance - 1) / sampleDistance
    }
}

/// Writes the index of a table's file.
struct TableFileIndexWriter {
    private(set) var bytes: [UInt8] = []

    mutating func append(_ section: TableFileFormat.Section, _ content: [UInt8]) {
        append(section.rawValue)
        append(UInt32(0))
        append(UInt64(content.count))
        bytes += content
        while bytes.count % 8 != 0 { bytes.append(0) }
    }

    private mutating func append<Number: FixedWidthInteger>(_ number: Number) {
        withUnsafeBytes(of: number.littleEndian) { bytes.append(contentsOf: $0) }
    }
}

extension [UInt8] {
    mutating func append<Number: FixedWidthInteger>(littleEndian number: Number) {
        Swift.withUnsafeBytes(of: number.littleEndian) { append(contentsOf: $0) }
    }
}

/// The sections of a file's index, found and checked.
struct TableFileIndex {
    private var sections: [UInt32: ArrowBuffer] = [:]

    init(_ bytes: ArrowBuffer, file: String) throws(StoreError) {
        var position = 0
        while position < bytes.count {
            guard bytes.count - position >= TableFileFormat.sectionHeadByteCount else {
                throw Self.damaged(file)
            }
            let head = bytes.slice(offset: position, count: TableFileFormat.sectionHeadByteCount)
            position += head.count
            let byteCount = head.load(UInt64.self, at: 1)
            guard byteCount <= UInt64(bytes.count - position) else { throw Self.damaged(file) }
            // Sections that this version doesn't know are left alone.
            sections[head.load(UInt32.self, at: 0)] = bytes.slice(
                offset: position, count: Int(byteCount))
            position += (Int(byteCount) + 7) / 8 * 8
        }
    }

    subscript(section: TableFileFormat.Section) -> ArrowBuffer {
        sections[section.rawValue] ?? .empty
    }

    static func damaged(_ file: String) -> StoreError {
        StoreError(.damaged, "the index of the table file \(file) is damaged")
    }
}

extension TableFileFormat {
    /// Begins the names of the files of `SpillingRows`.
    static let spillName: String = "spill"

    /// Whether a file is unlinked as soon as it is complete, so that only its mapping leads to it.
    static func isSpill(_ name: String) -> Bool { name.utf8.starts(with: spillName.utf8) }
}
