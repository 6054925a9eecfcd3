internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import NIOCore

/// The form of `alter_table` that changes options: `{"table", "set", "reset", "dry_run"}` → `{"table", "index", "rows"}`.
///
/// Instead of `set` and `reset`, it may have one `IndexChange`.
struct OptionAction: Sendable {
    private let values: [(name: String, text: String?)]
    private let index: IndexChange?
    private let isDryRun: Bool

    /// Takes its keys from a body. Nil if that has none of them.
    init?(_ reader: inout JSONObjectReader) throws {
        let set: JSONValue? = reader.value("set")
        let reset: [String]? = try reader.strings("reset")
        let isDryRun: Bool? = try reader.bool("dry_run")
        var indexes: [IndexChange] = []
        for kind in IndexChange.Kind.allCases {
            if let json = reader.value(kind.rawValue) {
                indexes.append(try IndexChange(kind, json: json))
            }
        }
        guard set != nil || reset != nil || isDryRun != nil || !indexes.isEmpty else { return nil }
        guard indexes.count + (set == nil && reset == nil ? 0 : 1) <= 1 else {
            throw FlightError(
                .invalidArgument,
                "a change of an index or constraint can't be combined with other changes; use a separate call"
            )
        }
        index = indexes.first
        let malformed = FlightError(
            .invalidArgument,
            "\"set\" must be an object that maps option names to strings, such as {\"retention\": \"30 days\"}"
        )
        guard set == nil || set?.members != nil else { throw malformed }
        var values: [(name: String, text: String?)] = (reset ?? []).map { ($0, nil) }
        for member in set?.members ?? [] {
            let value: JSONValue = member.value
            var text: String? = value.stringValue ?? value.integerValue?.description
            if case .bool(let isOn) = value { text = isOn.description }
            guard text != nil else { throw malformed }
            values.append((member.key, text))
        }
        guard !values.isEmpty || !indexes.isEmpty else {
            throw FlightError(
                .invalidArgument, "specify at least one option in \"set\" or \"reset\"")
        }
        self.values = values
        self.isDryRun = isDryRun ?? false
    }

    /// `rows` is the number of rows that a new or shorter retention period removes. A dry run reports only that, with a null index.
    func perform(on table: String, _ catalog: CatalogService) async throws -> ByteBuffer {
        let change: CatalogChange =
            index.map { .index(table: table, $0) } ?? .options(table: table, values)
        let receipt: CatalogReceipt =
            try await isDryRun
            ? CatalogReceipt(index: 0, rowCount: catalog.dryRun(change)) : catalog.applyHere(change)
        return JSONWriter.object { writer in
            writer.member("table", table)
            writer.member("index", orNull: isDryRun ? nil : receipt.index)
            writer.member("rows", receipt.rowCount)
        }
    }
}
