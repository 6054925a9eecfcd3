internal import MarbleArrow

/// A CSV file that DuckDB reads, because only DuckDB implements one of its options.
struct DelegatedCSV {
    let file: InputFile
    /// The text of `--csv`.
    let optionText: String
    let options: CSVOptions
    let readers: any TypedReaders

    /// DuckDB guesses the order of day and month, and knows no null markers. If the file has such values, DuckDB only
    /// splits it into fields, and their types are inferred as in any other file.
    ///
    /// - Parameter number: of the file within the command.
    func source(number: Int) throws -> TypedSource {
        let typed: TypedSource = try open(optionText)
        if options.hasHeader == nil, options.names.isEmpty { try checkHeader(typed) }
        guard !options.isAllText, !options.delegatesTypes else { return typed }
        var text: TypedSource = try open(options.untyped.joined(separator: ", "))
        let profiles: [ColumnProfile] = try profiles(of: text, number: number)
        guard profiles.contains(where: needsInference) else { return typed }
        for (position, column) in text.columns.enumerated() {
            text.columns[position].cast =
                options.types.first { $0.key.lowercased() == column.name.lowercased() }?.value
                ?? options.positionalTypes.dropFirst(position).first
            let profile: ValueProfile = ValueProfile()
            profile.scalars = profiles[position]
            profile.isCommaSeparated = options.delimiter ?? 0x2C == 0x2C
            if options.detectsNulls(in: column.name) { profile.nulls = profile.scalars.markers }
            text.columns[position].content = .text(profile)
        }
        return text
    }

    /// DuckDB takes a row of data for the header if it has a null marker above numbers.
    private func checkHeader(_ source: TypedSource) throws {
        guard let column = source.columns.first(where: { $0.name.withBytes(NullMarkers.contains) })
        else { return }
        throw FileError(
            "\(file.name): the first row has \(column.name.quoted), and can be a header or data; add "
                + "header=true or header=false to --csv")
    }

    private func needsInference(_ values: ColumnProfile) -> Bool {
        let hasFormat: Bool = !options.values.datePatterns.isEmpty
        let tallies: [Tally] = [
            values.point.tally, values.comma.tally, values.dates.tally, values.times, values.bools,
        ]
        return values.contradictsDateFormat
            || values.dates.tally.holds && (hasFormat || values.dates.ambiguousSeparator != 0)
            || !values.markers.isEmpty && tallies.contains { $0.missCount == 0 }
    }

    private func profiles(of source: TypedSource, number: Int) throws -> [ColumnProfile] {
        var profiles: [ColumnProfile] = source.columns.map { _ in ColumnProfile() }
        let place: Place = Place(file: number, offset: 0)
        try source.forEachBatch { batch in
            for (column, array) in zip(profiles.indices, batch.columns) {
                for row in 0..<array.length {
                    guard case .text(let text) = array.value(at: row) else { continue }
                    text.withBytes { bytes in
                        guard !bytes.withoutBlanks.isEmpty else { return }
                        profiles[column].add(
                            bytes.withoutBlanks, at: place,
                            datePatterns: options.values.datePatterns)
                    }
                }
            }
        }
        return profiles
    }

    private func open(_ arguments: String) throws -> TypedSource {
        try TypedSource(file, summary: "CSV") { opened in
            try readers.query(
                "FROM read_csv('\(opened.literalPath)', \(arguments))", name: file.name,
                remedy: "check the options in --csv", retype: { $0 })
        }
    }
}
