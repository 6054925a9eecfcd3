internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax

/// How DuckDB gets the declared types of a table's column: as its own extension types, or by a cast of the stored values.
struct SQLScanType {
    static let geometryExtension: String = "geoarrow.wkb"

    /// What DuckDB is told of the arrays. It has their memory layout.
    let field: ArrowField
    /// Makes such arrays of stored ones; nil if those have the layout.
    let conversion: LeafConversion<FlightError>?

    init(_ stored: ArrowField) {
        conversion = LeafConversion<FlightError>(stored) { leaf in
            guard leaf.declaredType == .unsignedHugeint else { return nil }
            leaf.type = .fixedSizeBinary(byteWidth: 16)
            return { value in
                guard case .decimal(let number) = value else { return value }
                return .bytes(withUnsafeBytes(of: number.low.littleEndian) { Array($0) })
            }
        }
        field = stored.transformed { field in
            func makeOpaque(_ name: String, _ storage: ArrowType) {
                field.type = storage
                field.extensionName = "arrow.opaque"
                field.extensionMetadata = #"{"type_name":"\#(name)","vendor_name":"DuckDB"}"#
            }
            switch field.declaredType {
            case .json: field.metadata = ["ARROW:extension:name": "arrow.json"]
            case .hugeint: makeOpaque("hugeint", .fixedSizeBinary(byteWidth: 16))
            case .unsignedHugeint: makeOpaque("uhugeint", .fixedSizeBinary(byteWidth: 16))
            case .bignum: makeOpaque("bignum", .binary)
            case .bit: makeOpaque("bit", .binary)
            case .geometry where field.extensionName != Self.geometryExtension:
                field.extensionName = Self.geometryExtension
                field.extensionMetadata = "{}"
            default: break
            }
        }
    }

    /// The select list that gives the columns of a scan the remaining declared types.
    static func selectList(of schema: ArrowSchema) -> String {
        guard schema.hasDeclaredTypes else { return "*" }
        return schema.selectList { field in
            guard field.declaresType(where: needsCast) else { return nil }
            return field.sqlTypeName.map { "CAST(\(field.name.sqlName) AS \($0))" }
        }
    }

    static func needsCasts(_ schema: ArrowSchema) -> Bool {
        schema.fields.contains { $0.declaresType(where: needsCast) }
    }

    private static func needsCast(_ type: DeclaredType) -> Bool {
        switch type {
        case .uuid, .enumeration, .timeWithZone, .tuple: true
        case .json, .hugeint, .unsignedHugeint, .bignum, .bit, .geometry: false
        }
    }
}
