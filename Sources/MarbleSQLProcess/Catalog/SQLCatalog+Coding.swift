internal import Foundation
internal import MarbleFlight
internal import MarbleProtobuf
internal import NIOCore

/// A value that travels between a node and its SQL process as one Protobuf message. With thousands of tables, JSON members
/// would take most of a catalog query's time.
private protocol CatalogMessage {
    init(message: ByteBuffer) throws(FlightError)
    func write(to writer: inout ProtobufWriter)
}

extension CatalogMessage {
    fileprivate var message: ByteBuffer {
        var writer = ProtobufWriter()
        write(to: &writer)
        return writer.buffer
    }

    fileprivate init(decoding decoder: any Decoder) throws {
        try self.init(message: ByteBuffer(bytes: decoder.singleValueContainer().decode(Data.self)))
    }

    fileprivate func encodeMessage(to encoder: any Encoder) throws {
        var container: any SingleValueEncodingContainer = encoder.singleValueContainer()
        try container.encode(message.withUnsafeReadableBytes { Data($0) })
    }
}

extension ProtobufWriter {
    fileprivate mutating func strings(_ number: UInt64, _ values: [String]) {
        for value in values { element(number, value) }
    }

    fileprivate mutating func messages(_ number: UInt64, _ values: [some CatalogMessage]) {
        for value in values { message(number, value.message) }
    }
}

extension SQLCatalog: CatalogMessage, Codable {
    package init(from decoder: any Decoder) throws { try self.init(decoding: decoder) }
    package func encode(to encoder: any Encoder) throws { try encodeMessage(to: encoder) }

    fileprivate init(message: ByteBuffer) throws(FlightError) {
        self.init()
        var reader = ProtobufReader(message, type: "catalog")
        while let (number, type) = try reader.nextField() {
            switch number {
            case 1: schemas.append(try reader.string(type))
            case 2: tables.append(try Table(message: reader.bytes(type)))
            case 3: views.append(try View(message: reader.bytes(type)))
            case 4: types.append(try Object(message: reader.bytes(type)))
            case 5: searchPath.append(try reader.string(type))
            case 6: sequences.append(try Object(message: reader.bytes(type)))
            case 7: allowsForeignKeys = try reader.unsigned(type) != 0
            case 8: systemTables.append(try Table(message: reader.bytes(type)))
            default: try reader.skip(type)
            }
        }
    }

    fileprivate func write(to writer: inout ProtobufWriter) {
        writer.strings(1, schemas)
        writer.messages(2, tables)
        writer.messages(3, views)
        writer.messages(4, types)
        writer.strings(5, searchPath)
        writer.messages(6, sequences)
        writer.flag(7, allowsForeignKeys)
        writer.messages(8, systemTables)
    }
}

/// A name is the fields 1 to 3 of its object's message.
extension SQLCatalog.Name {
    fileprivate mutating func read(
        _ number: UInt64, _ type: ProtobufWireType, from reader: inout ProtobufReader
    ) throws(FlightError) {
        switch number {
        case 1: schema = try reader.string(type)
        case 2: name = try reader.string(type)
        case 3: isTemporary = try reader.unsigned(type) != 0
        default: try reader.skip(type)
        }
    }

    fileprivate func write(to writer: inout ProtobufWriter) {
        writer.string(1, schema)
        writer.string(2, name)
        writer.flag(3, isTemporary)
    }
}

extension SQLCatalog.Table: CatalogMessage, Codable {
    package init(from decoder: any Decoder) throws { try self.init(decoding: decoder) }
    package func encode(to encoder: any Encoder) throws { try encodeMessage(to: encoder) }

    fileprivate init(message: ByteBuffer) throws(FlightError) {
        self.init(name: .init(name: ""), schemaMessage: ByteBuffer(), primaryKey: [], rowCount: 0)
        var reader = ProtobufReader(message, type: "table")
        while let (number, type) = try reader.nextField() {
            switch number {
            case 4: schemaMessage = try reader.bytes(type)
            case 5: primaryKey.append(try reader.string(type))
            case 6: rowCount = Int(try reader.signed(type))
            case 7: checks.append(try SQLCatalog.Check(message: reader.bytes(type)))
            case 8: unique.append(try SQLCatalog.Index(message: reader.bytes(type)))
            case 9: indexes.append(try SQLCatalog.Index(message: reader.bytes(type)))
            case 10: clauses = try reader.string(type)
            case 11: declaresTypes = try reader.unsigned(type) != 0
            case 12: query = try reader.string(type)
            case 13: foreignKeys.append(try SQLCatalog.ForeignKey(message: reader.bytes(type)))
            case 14: declaredPrimaryKeyName = try reader.string(type)
            case 15: generatesValues = try reader.unsigned(type) != 0
            default: try name.read(number, type, from: &reader)
            }
        }
    }

    fileprivate func write(to writer: inout ProtobufWriter) {
        name.write(to: &writer)
        writer.bytes(4, schemaMessage)
        writer.strings(5, primaryKey)
        writer.signed(6, Int64(rowCount))
        writer.messages(7, checks)
        writer.messages(8, unique)
        writer.messages(9, indexes)
        writer.string(10, clauses)
        writer.flag(11, declaresTypes)
        if let query { writer.element(12, query) }
        writer.messages(13, foreignKeys)
        if let declaredPrimaryKeyName { writer.element(14, declaredPrimaryKeyName) }
        writer.flag(15, generatesValues)
    }
}

extension SQLCatalog.Check: CatalogMessage {
    fileprivate init(message: ByteBuffer) throws(FlightError) {
        let fields = try ProtobufFields(message)
        self.init(
            name: try fields.text(1), expression: try fields.text(2), columns: try fields.texts(3))
    }

    fileprivate func write(to writer: inout ProtobufWriter) {
        writer.string(1, name)
        writer.string(2, expression)
        writer.strings(3, columns)
    }
}

extension SQLCatalog.ForeignKey: CatalogMessage {
    fileprivate init(message: ByteBuffer) throws(FlightError) {
        let fields: ProtobufFields = try ProtobufFields(message)
        try self.init(
            name: fields.text(4), columns: fields.texts(5),
            referenced: SQLCatalog.Name(
                schema: fields.text(1), name: fields.text(2), isTemporary: fields.number(3) == 1),
            referencedColumns: fields.texts(6))
    }

    fileprivate func write(to writer: inout ProtobufWriter) {
        referenced.write(to: &writer)
        writer.string(4, name)
        writer.strings(5, columns)
        writer.strings(6, referencedColumns)
    }
}

extension SQLCatalog.Index: CatalogMessage {
    fileprivate init(message: ByteBuffer) throws(FlightError) {
        let fields = try ProtobufFields(message)
        self.init(
            name: try fields.text(1), columns: try fields.texts(2), isUnique: fields.number(3) == 1
        )
    }

    fileprivate func write(to writer: inout ProtobufWriter) {
        writer.string(1, name)
        writer.strings(2, columns)
        writer.flag(3, isUnique)
    }
}

extension SQLCatalog.View: CatalogMessage {
    fileprivate init(message: ByteBuffer) throws(FlightError) {
        self.init(name: .init(name: ""), aliases: [], query: "", columns: [])
        var (names, types): ([String], [String]) = ([], [])
        var reader = ProtobufReader(message, type: "view")
        while let (number, type) = try reader.nextField() {
            switch number {
            case 4: aliases.append(try reader.string(type))
            case 5: query = try reader.string(type)
            case 6: names.append(try reader.string(type))
            case 7: types.append(try reader.string(type))
            default: try name.read(number, type, from: &reader)
            }
        }
        columns = zip(names, types).map { (name: $0, type: $1) }
    }

    fileprivate func write(to writer: inout ProtobufWriter) {
        name.write(to: &writer)
        writer.strings(4, aliases)
        writer.string(5, query)
        writer.strings(6, columns.map(\.name))
        writer.strings(7, columns.map(\.type))
    }
}

extension SQLCatalog.Object: CatalogMessage {
    fileprivate init(message: ByteBuffer) throws(FlightError) {
        self.init(name: .init(name: ""), definition: "")
        var reader = ProtobufReader(message, type: "type")
        while let (number, type) = try reader.nextField() {
            if number == 4 {
                definition = try reader.string(type)
            } else {
                try name.read(number, type, from: &reader)
            }
        }
    }

    fileprivate func write(to writer: inout ProtobufWriter) {
        name.write(to: &writer)
        writer.string(4, definition)
    }
}
