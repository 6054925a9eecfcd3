internal import Foundation
internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleStore
internal import NIOCore

/// Answers the SQL process's questions about the values of a table's columns on this node.
struct ColumnSummaries {
    let table: String
    let snapshot: DatabaseState
    let reader: TableReader

    /// Nil for a column whose bounds are unknown, or would not cover the remote shards.
    func bounds(of columns: [String], isExact: Bool) throws -> [SQLColumnBounds?] {
        let request = ScanRequest(table: table)
        guard try reader.demand(of: request, in: snapshot)?.missing.isEmpty != false else {
            return []
        }
        let schema: ArrowSchema = try snapshot.outline(of: request.table).schema
        let types: [ArrowType] = columns.compactMap(schema.index(of:)).map {
            schema.fields[$0].type
        }
        return try withStatus { () throws(DatabaseError) in
            guard isExact else {
                return zip(try reader.outlines(of: columns, inTable: table, of: snapshot), types)
                    .map { outline, type in
                        guard let outline else { return nil }
                        var bounds: SQLColumnBounds? = Self.bounds(outline.bounds, type)
                        if type.isText {
                            bounds?.lengthMax = outline.lengthMax
                            bounds?.distinctCount = outline.distinctCount
                        }
                        return bounds
                    }
            }
            return try zip(columns, types).map { (name, type) throws(DatabaseError) in
                try reader.summarize(name, of: request, in: snapshot) {
                    (column, _) throws(StoreError) in
                    Self.bounds(
                        ColumnStatistics(
                            minimum: try column.extreme(isDescending: false),
                            maximum: try column.extreme(isDescending: true), nullCount: 1,
                            rowCount: 1), type)
                }
            }
        }
    }

    private static func bounds(_ known: ColumnStatistics, _ type: ArrowType) -> SQLColumnBounds? {
        let minimum: Int128? = integer(known.minimum, type)
        let maximum: Int128? = integer(known.maximum, type)
        guard known.minimum == nil || minimum != nil && maximum != nil else { return nil }
        return SQLColumnBounds(minimum: minimum, maximum: maximum, hasNulls: known.nullCount > 0)
    }

    /// Decodes key bytes (`docs/formats/keys.md`); nil unless they are a whole value.
    private static func integer(_ bytes: [UInt8]?, _ type: ArrowType) -> Int128? {
        if type.isText { return bytes?.first.map { Int128($0) } }
        guard let bytes, bytes.count == type.byteWidth, bytes.count <= 16 else { return nil }
        let bits: UInt128 = bytes.reduce(0) { $0 << 8 | UInt128($1) }
        let isUnsigned: Bool = [.uint8, .uint16, .uint32, .uint64].contains(type)
        return Int128(truncatingIfNeeded: isUnsigned ? bits : bits &- 1 << (8 * bytes.count - 1))
    }

    /// An Arrow stream with the value; nil if there is none, or if the scan can't apply its condition exactly.
    func threshold(of scan: SQLScanRequest, rank: Int, isDescending: Bool) throws -> Data? {
        guard let name = scan.columns.first else { return nil }
        let (narrowed, value): (ScanRequest, ArrowRecordBatch?) = try withStatus {
            () throws(DatabaseError) in
            try scan.narrowing(ScanRequest(table: table)) {
                (request) throws(DatabaseError) in
                try reader.summarize(name, of: request, in: snapshot) {
                    (column, condition) throws(StoreError) in
                    try column.threshold(
                        rank: rank, isDescending: isDescending, condition: condition)
                }
            }
        }
        guard narrowed.condition == scan.selection.condition else { return nil }
        return try value.map { Data(try $0.stream().readableBytesView) }
    }
}

extension ColumnSummaries {
    init(_ scan: SQLTableScan) {
        self.init(table: scan.request.table, snapshot: scan.snapshot, reader: scan.database.reader)
    }
}
