package import MarbleArrow
import MarbleJSON
import MarbleStore

extension DatabaseError {
    /// The refusal of a proposal that must be prepared again.
    package static let outdatedDefinition = DatabaseError(
        .notFound,
        "the table was dropped or altered before the change was committed; check its columns, then try again",
        reason: .tableAltered)

    /// The refusal of a command whose table has changed since it was proposed.
    static func tableAltered(_ message: String) -> DatabaseError {
        DatabaseError(.notFound, message, reason: .tableAltered)
    }

    /// What to do after a read of a damaged file.
    static func damageRemedy(isTemporary: Bool) -> String {
        isTemporary
            ? "try again, or use another node, and run marble doctor if this persists"
            : "marble doctor shows whether to restart the node, or to restore or drop the table"
    }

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
            let remedy: String = Self.damageRemedy(isTemporary: error.isTemporary)
            self.init(
                .dataLoss, "table \"\(table)\": \(error.message); \(remedy)",
                reason: error.isTemporary ? .temporary : .tableDamaged, cause: error)
        }
    }

    /// What Arrow says about data from outside, with the name of what the data is for.
    init(_ error: ArrowError, in subject: String) {
        let code: Code =
            switch error.code {
            case .malformed, .invalidArgument: .invalidArgument
            case .unsupportedType, .unsupportedFeature: .unimplemented
            case .limitExceeded: .resourceExhausted
            case .inputOutput: .internalError
            }
        self.init(code, "\(subject): \(error.message)", reason: error.reason, cause: error.cause)
    }

    /// What reading a ticket or `app_metadata` ended with.
    init(reading error: any Error) {
        switch error {
        case let error as DatabaseError: self = error
        case let error as JSONError:
            self.init(.invalidArgument, error.message, cause: error)
        default: self.init(.internalError, "the JSON can't be parsed: \(error)", cause: error)
        }
    }
}

extension ArrowError {
    /// Nil if it has no specific one.
    package var reason: ErrorReason? {
        violation.map { $0 == .null ? .notNullViolation : .invalidValue }
    }
}

extension ErrorReason {
    /// The general reason of `UNAVAILABLE`, for which `DatabaseError` has no code.
    package static let temporary = ErrorReason(statusCode: 14)
}

/// Runs `body`, and reports the errors of Arrow and of the store as errors of the table `name`.
func withTableErrors<Value>(_ name: String, _ body: () throws -> Value) throws(DatabaseError)
    -> Value
{
    do {
        return try body()
    } catch let error as ArrowError {
        throw DatabaseError(error, in: "table \"\(name)\"")
    } catch let error as StoreError {
        throw DatabaseError(error, table: name)
    } catch {
        throw error as? DatabaseError ?? .init(.internalError, "table \"\(name)\": \(error)")
    }
}
