internal import Foundation
internal import MarbleFlight
internal import NIOCore

/// Reads or writes a catalog as one binary value, because `Codable` would name each field of thousands of tables.
///
/// Each method serves both directions. Fields have no tags, because a node and its SQL process are the same program.
private struct CatalogCoder {
    private var bytes: ByteBuffer
    private let isReading: Bool

    static func read(from decoder: any Decoder, _ body: (inout Self) throws -> Void) throws {
        let data = try decoder.singleValueContainer().decode(Data.self)
        var coder = Self(bytes: ByteBuffer(bytes: data), isReading: true)
        try body(&coder)
    }

    static func write(to encoder: any Encoder, _ body: (inout Self) throws -> Void) throws {
        var coder = Self(bytes: ByteBuffer(), isReading: false)
        try body(&coder)
        var container = encoder.singleValueContainer()
        try container.encode(coder.bytes.withUnsafeReadableBytes { Data($0) })
    }

    mutating func code(_ catalog: inout SQLCatalog) throws {
        try code(&catalog.schemas)
        try code(&catalog.searchPath)
        try code(&catalog.allowsForeignKeys)
        try code(&catalog.tables, blank: .blank) { try $0.code(&$1) }
        try code(&catalog.systemTables, blank: .blank) { try $0.code(&$1) }
        try code(&catalog.views, blank: (.init(name: ""), [], "", [], [])) { coder, view in
            try coder.code(&view.name)
            try coder.code(&view.aliases)
            try coder.code(&view.query)
            try coder.code(&view.columns, blank: ("", "")) { coder, column in
                try coder.code(&column.name)
                try coder.code(&column.type)
            }
        }
        for objects in [\SQLCatalog.types, \.sequences] {
            try code(&catalog[keyPath: objects], blank: (.init(name: ""), "")) { coder, object in
                try coder.code(&object.name)
                try coder.code(&object.definition)
            }
        }
    }

    mutating func code(_ table: inout SQLCatalog.Table) throws {
        try code(&table.name)
        try code(&table.schemaMessage)
        try code(&table.primaryKey)
        table.rowCount = try number(table.rowCount)
        try code(&table.clauses)
        try code(&table.declaresTypes)
        try code(&table.declaredPrimaryKeyName)
        try code(&table.generatesValues)
        try code(&table.query)
        try code(&table.unique)
        try code(&table.indexes)
        try code(&table.checks, blank: ("", "", [])) { coder, check in
            try coder.code(&check.name)
            try coder.code(&check.expression)
            try coder.code(&check.columns)
        }
        try code(&table.foreignKeys, blank: ("", [], .init(name: ""), [])) { coder, key in
            try coder.code(&key.name)
            try coder.code(&key.columns)
            try coder.code(&key.referenced)
            try coder.code(&key.referencedColumns)
        }
    }

    private mutating func code(_ indexes: inout [SQLCatalog.Index]) throws {
        try code(&indexes, blank: ("", [], false)) { coder, index in
            try coder.code(&index.name)
            try coder.code(&index.columns)
            try coder.code(&index.isUnique)
        }
    }

    private mutating func code(_ name: inout SQLCatalog.Name) throws {
        try code(&name.schema)
        try code(&name.name)
        try code(&name.isTemporary)
    }

    // MARK: Basic values

    /// Returns the number that it has read, or the one that it has written.
    private mutating func number<Number: FixedWidthInteger>(_ value: Number) throws -> Number {
        if isReading { return try Self.present(bytes.readInteger()) }
        bytes.writeInteger(value)
        return value
    }

    private static func present<Value>(_ value: Value?) throws -> Value {
        guard let value else { throw FlightError(.internal, "the catalog is truncated") }
        return value
    }

    private mutating func code(_ flag: inout Bool) throws {
        flag = try number(UInt8(flag ? 1 : 0)) == 1
    }

    private mutating func code(_ value: inout ByteBuffer) throws {
        let length = Int(try number(UInt32(value.readableBytes)))
        guard isReading else { return _ = bytes.writeImmutableBuffer(value) }
        value = try Self.present(bytes.readSlice(length: length))
    }

    private mutating func code(_ text: inout String) throws {
        let length = Int(try number(UInt32(text.utf8.count)))
        guard isReading else { return _ = bytes.writeString(text) }
        text = try Self.present(bytes.readString(length: length))
    }

    private mutating func code(_ text: inout String?) throws {
        var texts = text.map { [$0] } ?? []
        try code(&texts)
        text = texts.first
    }

    private mutating func code(_ texts: inout [String]) throws {
        try code(&texts, blank: "") { try $0.code(&$1) }
    }

    /// - Parameter blank: the item that `fields` reads into.
    private mutating func code<Item>(
        _ items: inout [Item], blank: Item, fields: (inout Self, inout Item) throws -> Void
    ) throws {
        for position in 0..<Int(try number(UInt32(items.count))) {
            var item = isReading ? blank : items[position]
            try fields(&self, &item)
            if isReading { items.append(item) }
        }
    }
}

extension SQLCatalog: Codable {
    package init(from decoder: any Decoder) throws {
        self.init()
        try CatalogCoder.read(from: decoder) { try $0.code(&self) }
    }

    package func encode(to encoder: any Encoder) throws {
        var catalog = self
        try CatalogCoder.write(to: encoder) { try $0.code(&catalog) }
    }
}

extension SQLCatalog.Table: Codable {
    fileprivate static let blank = Self(
        name: .init(name: ""), schemaMessage: ByteBuffer(), primaryKey: [], rowCount: 0)

    package init(from decoder: any Decoder) throws {
        self = .blank
        try CatalogCoder.read(from: decoder) { try $0.code(&self) }
    }

    package func encode(to encoder: any Encoder) throws {
        var table = self
        try CatalogCoder.write(to: encoder) { try $0.code(&table) }
    }
}
