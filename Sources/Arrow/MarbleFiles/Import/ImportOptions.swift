internal import Foundation
package import MarbleArrow

/// What the user has specified about the files of an import.
package struct ImportOptions {
    var format: FileFormat?
    let encoding: TextEncoding?
    /// The primary key of a new table.
    let key: [String]?
    /// The partition key of a new table; empty for an ordinary table.
    let partitionKey: [String]?
    /// The text of `--csv`.
    let csvText: String?
    var csv: CSVOptions
    /// The options that can change the values of a file. Stored sessions depend on this text.
    let interpretation: String

    /// Whether a new table gets the option `add_columns`.
    package var createsEvolvingTable: Bool = false
    /// False for a node that can't give an untyped field its type.
    package var widensColumns: Bool = true

    var values: ValueOptions { csv.values }

    package init(
        format: FileFormat? = nil, encoding: String? = nil, key: String? = nil,
        partitionKey: String? = nil, csv: String? = nil,
        dateFormat: String? = nil, timeZone: String? = nil, epochUnit: ArrowTimeUnit? = nil,
        roundsFloats: Bool = false
    ) throws {
        var options = try csv.map(CSVOptions.init(parsing:)) ?? CSVOptions()
        if let dateFormat { options.values.datePatterns.insert(try DatePattern(dateFormat), at: 0) }
        options.values.timeZone = try timeZone.map(Self.timeZone(named:))
        options.values.epochUnit = epochUnit
        options.values.roundsFloats = roundsFloats
        self.format = format
        self.encoding = (encoding ?? options.encoding).map(TextEncoding.init(named:))
        self.key = key.map(ImportTable.columns(ofKey:))
        self.partitionKey = partitionKey.map(ImportTable.columns(ofKey:))
        self.csv = options
        csvText = csv
        let epoch = epochUnit.map { String($0.fractionDigits) }
        interpretation = [format?.rawValue, encoding, csv, dateFormat, timeZone, epoch]
            .map { $0 ?? "" }.joined(separator: "\n")
    }

    /// - Parameter subject: the options that require it.
    package func requiringJSON(for subject: String) throws -> ImportOptions {
        guard format ?? .json == .json, encoding ?? .utf8 == .utf8 else {
            throw FileError("\(subject) require JSON in UTF-8")
        }
        var options = self
        options.format = .json
        return options
    }

    /// Lets objects have members that their struct lacks: any, or only nulls.
    package mutating func dropUnknownMembers(_ dropsAll: Bool) {
        csv.values.droppedMembers = dropsAll ? .all : .nulls
    }

    func adapted(to table: ImportTable?) -> ImportOptions {
        var options = self
        if widensColumns, table?.addsColumns ?? createsEvolvingTable {
            options.csv.values.typesByValues = true
            if values.droppedMembers == .none { options.dropUnknownMembers(false) }
        }
        // A row without a key can't be stored, so an empty one is only formatting.
        if key != nil || table?.key.isEmpty == false { options.csv.skipsEmptyRows = true }
        return options
    }

    private static func timeZone(named name: String) throws -> TimeZone {
        let offset = name.withBytes { bytes in
            var cursor = ByteCursor(bytes)
            let offset = cursor.offset()
            return cursor.isAtEnd ? offset : nil
        }
        guard
            let zone = offset.flatMap(TimeZone.init(secondsFromGMT:)) ?? TimeZone(identifier: name)
        else {
            throw FileError(
                "the time zone \(name.quoted) is unknown; use a name such as Europe/Berlin, or +02:00"
            )
        }
        return zone
    }
}

/// The existing table that an import writes to.
package struct ImportTable {
    package static let primaryKeyMetadataKey = "marble.primary_key"
    package static let partitionKeyMetadataKey = "marble.partition_by"

    let schema: ArrowSchema
    let key: [String]
    /// Empty for an ordinary table.
    let partitionKey: [String]

    var addsColumns: Bool { schema.metadata["marble.add_columns"] == "true" }

    /// Both keys are comma-separated lists of columns.
    package init(schema: ArrowSchema, key: String?, partitionKey: String?) {
        self.schema = schema
        self.key = key.map(Self.columns(ofKey:)) ?? []
        self.partitionKey = partitionKey.map(Self.columns(ofKey:)) ?? []
    }

    /// A table after it has followed the values of some files.
    package struct Widening {
        package let table: ImportTable
        /// The columns that have got other types.
        package let changed: [ArrowField]
    }

    /// Nil unless the table has `add_columns`, and the JSON among the files needs wider types.
    func widening(for files: [ExaminedFile], options: ImportOptions) async throws -> Widening? {
        guard addsColumns, options.widensColumns else { return nil }
        let converter = JSONRowConverter(options: options, ignoresUnknownFields: false)
            .typingByValues(true)
        var fields = schema.fields
        for case let source as JSONSource in files.map(\.source) {
            fields = try await source.evolved(fields, key: key, by: converter)
        }
        let changed = zip(fields, schema.fields).filter { $0 != $1 }.map(\.0)
        guard !changed.isEmpty else { return nil }
        let wider = ImportTable(
            schema: ArrowSchema(
                Array(fields.prefix(schema.fields.count)), metadata: schema.metadata),
            key: key.joined(separator: ","), partitionKey: partitionKey.joined(separator: ","))
        return Widening(table: wider, changed: changed)
    }

    package static func columns(ofKey key: String) -> [String] {
        key.split(separator: ",").map { String($0).trimmed }
    }
}
