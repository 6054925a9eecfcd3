/// The kinds of statements. `docs/reference/sql` describes each.
package enum StatementKind: Sendable, CaseIterable {
    case select, show, explain
    case insert, update, delete, merge, truncate, copyFrom, copyTo, subscribe
    case createTable, createTableAs, alterTable, dropTable, createIndex, dropIndex
    case createView, alterView, dropView
    case createMaterializedView, alterMaterializedView, dropMaterializedView, refresh, refreshRange
    case createSchema, dropSchema, createSequence, alterSequence, dropSequence, createType, dropType
    case createSource, alterSource, dropSource, createSink, alterSink, dropSink
    case begin, startTransaction, commit, rollback, savepoint, release, rollbackTo
    case setTransaction, setConstraints, set, reset
    case declare, fetch, move, close, closeAll, prepare, execute, deallocate, deallocateAll
    case discardAll, discardTemporary, discardPlans, discardSequences, vacuum, analyze, unlisten

    /// All that depends only on the kind.
    package var traits: StatementTraits {
        typealias T = StatementTraits
        return switch self {
        case .select: T("SELECT", .counted("SELECT"), .reader, .reads)
        case .show: T("SHOW", .plain("SHOW"), .reader, .reads)
        case .explain: T("EXPLAIN", .plain("EXPLAIN"), .reader, .reads)
        case .insert: T("INSERT", .counted("INSERT 0"), .writer, .changesRows)
        case .update: T("UPDATE", .counted("UPDATE"), .writer, .changesRows)
        case .delete: T("DELETE", .counted("DELETE"), .writer, .changesRows)
        case .merge: T("MERGE", .counted("MERGE"), .writer, .changesRows)
        case .truncate: T("TRUNCATE", .plain("TRUNCATE TABLE"), .admin, .changesRows)
        case .copyFrom: T("COPY FROM", .counted("COPY"), .writer, .changesRows)
        case .copyTo: T("COPY TO", .counted("COPY"), .reader, .reads)
        case .subscribe: T("SUBSCRIBE", .counted("SELECT"), .reader, .reads)
        case .createTable: T("CREATE TABLE", .name, .writer, .defines)
        case .createTableAs: T("CREATE TABLE AS", .counted("SELECT"), .writer, .defines)
        case .alterTable: T("ALTER TABLE", .name, .admin, .defines)
        case .dropTable: T("DROP TABLE", .name, .admin, .defines)
        case .createIndex: T("CREATE INDEX", .name, .admin, .defines)
        case .dropIndex: T("DROP INDEX", .name, .admin, .defines)
        case .createView: T("CREATE VIEW", .name, .writer, .defines)
        case .alterView: T("ALTER VIEW", .name, .admin, .defines)
        case .dropView: T("DROP VIEW", .name, .admin, .defines)
        case .createMaterializedView: T("CREATE MATERIALIZED VIEW", .name, .writer, .defines)
        case .alterMaterializedView: T("ALTER MATERIALIZED VIEW", .name, .admin, .defines)
        case .dropMaterializedView: T("DROP MATERIALIZED VIEW", .name, .admin, .defines)
        case .refresh: T("REFRESH MATERIALIZED VIEW", .name, .reader, .refreshes)
        case .refreshRange:
            T("REFRESH of a range", .plain("REFRESH MATERIALIZED VIEW"), .admin, .defines)
        case .createSchema: T("CREATE SCHEMA", .name, .writer, .defines)
        case .dropSchema: T("DROP SCHEMA", .name, .admin, .defines)
        case .createSequence: T("CREATE SEQUENCE", .name, .writer, .defines)
        case .alterSequence: T("ALTER SEQUENCE", .name, .admin, .defines)
        case .dropSequence: T("DROP SEQUENCE", .name, .admin, .defines)
        case .createType: T("CREATE TYPE", .name, .writer, .defines)
        case .dropType: T("DROP TYPE", .name, .admin, .defines)
        case .createSource: T("CREATE SOURCE", .name, .admin, .defines)
        case .alterSource: T("ALTER SOURCE", .name, .admin, .defines)
        case .dropSource: T("DROP SOURCE", .name, .admin, .defines)
        case .createSink: T("CREATE SINK", .name, .admin, .defines)
        case .alterSink: T("ALTER SINK", .name, .admin, .defines)
        case .dropSink: T("DROP SINK", .name, .admin, .defines)
        case .begin: T("BEGIN", .name, .reader, .beginsOrEnds)
        case .startTransaction: T("START TRANSACTION", .name, .reader, .beginsOrEnds)
        case .commit: T("COMMIT", .name, .reader, .beginsOrEnds)
        case .rollback: T("ROLLBACK", .name, .reader, .beginsOrEnds)
        case .savepoint: T("SAVEPOINT", .name, .reader, .marksTransaction)
        case .release: T("RELEASE", .name, .reader, .marksTransaction)
        case .rollbackTo: T("ROLLBACK TO", .plain("ROLLBACK"), .reader, .marksTransaction)
        case .setTransaction: T("SET TRANSACTION", .plain("SET"), .reader, .changesConnection)
        case .setConstraints: T("SET CONSTRAINTS", .name, .reader, .changesConnection)
        case .set: T("SET", .name, .reader, .changesSetting)
        case .reset: T("RESET", .name, .reader, .changesSetting)
        case .declare: T("DECLARE", .plain("DECLARE CURSOR"), .reader, .changesConnection)
        case .fetch: T("FETCH", .counted("FETCH"), .reader, .changesConnection)
        case .move: T("MOVE", .counted("MOVE"), .reader, .changesConnection)
        case .close: T("CLOSE", .plain("CLOSE CURSOR"), .reader, .changesConnection)
        case .closeAll: T("CLOSE ALL", .plain("CLOSE CURSOR ALL"), .reader, .changesConnection)
        case .prepare: T("PREPARE", .name, .reader, .changesConnection)
        // A client gets the tag of the executed statement, which also checks its own role.
        case .execute: T("EXECUTE", .name, .reader, .changesConnection)
        case .deallocate: T("DEALLOCATE", .name, .reader, .changesConnection)
        case .deallocateAll: T("DEALLOCATE ALL", .name, .reader, .changesConnection)
        case .discardAll: T("DISCARD ALL", .name, .reader, .changesConnection)
        case .discardTemporary: T("DISCARD TEMP", .name, .reader, .changesConnection)
        case .discardPlans: T("DISCARD PLANS", .name, .reader, .changesConnection)
        case .discardSequences: T("DISCARD SEQUENCES", .name, .reader, .changesConnection)
        case .vacuum: T("VACUUM", .name, .reader, .changesConnection)
        case .analyze: T("ANALYZE", .name, .reader, .changesConnection)
        case .unlisten: T("UNLISTEN", .name, .reader, .changesConnection)
        }
    }
}
