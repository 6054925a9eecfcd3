internal import MarbleArrow
internal import MarbleConnector

/// Adds the net changes of a table to a commit.
struct ChangeWriter {
    let table: TargetTable
    let commit: SourceCommit

    /// Unchanged values can be of any size, so fewer rows are read at once if they exceed this.
    private static let storedByteCountMax: Int = 8 << 20
    private static let storedRowCountMax: Int = 512

    private var all: [Int] { Array(table.fields.indices) }

    /// Throws `TableChanges.Mismatch` if a row with unchanged values is missing.
    func write(_ net: TableChanges.Net) async throws {
        if net.isTruncated { commit.truncate(table.name.stored) }
        var (partial, count): (ArraySlice<TableChanges.Row>, Int) = (
            net.written.filter { $0.base != nil }[...], Self.storedRowCountMax
        )
        if !partial.isEmpty { try await commit.flush() }
        var last: ArrowRecordBatch?
        while !partial.isEmpty {
            guard let rows = try await completed(Array(partial.prefix(count))) else {
                count = max(min(count, partial.count) / 4, 1)
                continue
            }
            if let earlier = exchange(&last, with: rows) {
                try await commit.write(earlier, to: table.name.stored)
            }
            try await commit.wait()
            partial = partial.dropFirst(count)
        }
        try await write(
            net.removed, columns: table.key.isEmpty ? all : table.key,
            table.key.isEmpty ? .deleteIdentical : .delete)
        if let last { try await commit.write(last, to: table.name.stored) }
        try await write(net.written.filter { $0.base == nil }.map(\.cells), columns: all, .upsert)
    }

    private func write(_ rows: [[Cell]], columns: [Int], _ operation: SourceCommit.Operation)
        async throws
    {
        var rest: ArraySlice<[Cell]> = rows[...]
        while !rest.isEmpty {
            try await commit.write(
                batch(from: &rest, columns: columns), operation, to: table.name.stored)
        }
    }

    /// Takes only the rows of about one call, which limits the memory for decoded rows.
    private func batch(from rows: inout ArraySlice<[Cell]>, columns: [Int]) throws
        -> ArrowRecordBatch
    {
        let decoder: RowDecoder = RowDecoder(table, columns: columns)
        var byteCount: Int = 0
        while byteCount < SourceCommit.byteCountMax * 3 / 4, let row = rows.popFirst() {
            try decoder.append(row)
            for case .text(let text) in row { byteCount += text.count }
        }
        return try decoder.batch()
    }

    /// The rows with their stored values in place of the unchanged ones; nil if several rows are too large.
    private func completed(_ rows: [TableChanges.Row]) async throws -> ArrowRecordBatch? {
        let columns: [Int] = all.filter { column in rows.contains { $0.cells[column] == .unchanged }
        }
        guard
            let batches = try await commit.target.run(
                query(of: columns, for: rows),
                byteCountMax: rows.count > 1 ? Self.storedByteCountMax : .max)
        else { return nil }
        guard batches.reduce(0, { $0 + $1.rowCount }) == rows.count else {
            throw TableChanges.Mismatch()
        }
        let decoder: RowDecoder = RowDecoder(table, columns: all)
        for batch in batches {
            for place in 0..<batch.rowCount {
                guard case .int(let number) = batch.columns[0].value(at: place),
                    rows.indices.contains(Int(number))
                else { throw TableChanges.Mismatch() }
                let cells: [Cell] = rows[Int(number)].cells
                try decoder.append(cells)
                for (column, stored) in zip(columns, batch.columns.dropFirst())
                where cells[column] == .unchanged {
                    decoder.builders[column].append(from: stored, row: place)
                }
            }
        }
        return try decoder.batch()
    }

    private func query(of columns: [Int], for rows: [TableChanges.Row]) -> String {
        func name(_ column: Int) -> String { "stored.\(table.fields[column].name.identifier)" }
        return
            "SELECT sought.col0, \(columns.map(name).joined(separator: ", ")) FROM \(table.lookup(of: rows.map { $0.base ?? [] }, by: table.key))"
    }
}
