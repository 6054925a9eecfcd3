import MarbleStore

extension DatabaseError {
    /// Why a table's store refused a write.
    init(_ error: StoreError, table: String) {
        switch error.code {
        case .keyExists:
            self.init(
                .alreadyExists,
                "table \"\(table)\": \(error.message), so no row of the batch was inserted; "
                    + "use upsert to overwrite", reason: .duplicateKey)
        case .keyRepeats:
            self.init(
                .alreadyExists,
                """
                table "\(table)": \(error.message), so no row of the batch was inserted; \
                send each key once, or use upsert, which keeps the last row for each key
                """,
                reason: .duplicateKey)
        case .noKey: self.init(.failedPrecondition, error.message, reason: .noPrimaryKey)
        case .keyMissing:
            self.init(
                .failedPrecondition,
                "table \"\(table)\": \(error.message); nothing of the batch was written; send that column too, or merge only existing keys",
                reason: .schemaMismatch)
        case .piecesTooLarge, .rowsTooLarge:
            self.init(
                .resourceExhausted,
                "table \"\(table)\": \(error.message); nothing of the batch was written; send smaller batches"
            )
        case .gather, .noSpace, .inputOutput:
            self.init(.internalError, "table \"\(table)\": \(error.message)", cause: error)
        case .damaged:
            self.init(
                .dataLoss, "table \"\(table)\": \(error.message); try again, or use another node",
                cause: error)
        }
    }
}
