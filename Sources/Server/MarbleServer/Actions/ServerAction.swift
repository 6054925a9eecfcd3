internal import MarbleFlight

/// The actions of a node. `ServerAction+Declaration.swift` says what each takes and answers.
enum ServerAction: String, CaseIterable {
    case tables
    case createTable = "create_table"
    case dropTable = "drop_table"
    case truncateTable = "truncate_table"
    case alterTable = "alter_table"
    case widenColumns = "widen_columns"
    case writeTables = "write_tables"
    case positions
    case holdChanges = "hold_changes"
    case materializedViews = "materialized_views"
    case sources
    case sinks
    case status
    case health
    case metrics
    case setLogLevel = "set_log_level"
    case settings
    case changeSetting = "change_setting"
    case reloadSettings = "reload_settings"
    case transferLeadership = "transfer_leadership"
    case members
    case addMember = "add_member"
    case promoteMember = "promote_member"
    case removeMember = "remove_member"
    case replaceMember = "replace_member"
    case balance
    case pauseBalance = "pause_balance"
    case resumeBalance = "resume_balance"
    case recoverShards = "recover_shards"
    case shardMap = "shard_map"
    case pin
    case unpin
    case compact
    case discardLog = "discard_log"
    case scrub
    case startScrub = "start_scrub"
    case session
    case cancelStatement = "cancel_statement"
    case rollbackTransaction = "rollback_transaction"
    case pinBackup = "pin_backup"
    case unpinBackup = "unpin_backup"
    case recordBackup = "record_backup"
    case retainLog = "retain_log"
    case resumeExpiry = "resume_expiry"

    init(type: String) throws(FlightError) {
        guard let action = ServerAction(rawValue: type) else {
            let known = Self.allCases.map(\.rawValue).joined(separator: ", ")
            throw FlightError(
                .unimplemented, "there is no action \"\(type)\"; the actions are \(known)")
        }
        self = action
    }

    /// The role that a caller needs, where nodes ask for credentials.
    var requiredRole: FlightRole {
        switch self {
        case .tables, .status, .health, .metrics, .settings, .members, .pin, .unpin, .session,
            .positions, .materializedViews, .sources, .sinks:
            .reader
        case .retainLog, .balance, .shardMap: .reader
        case .pauseBalance, .resumeBalance, .recoverShards: .admin
        case .pinBackup, .unpinBackup, .recordBackup: .admin
        case .resumeExpiry: .admin
        case .scrub: .reader
        case .startScrub, .discardLog, .rollbackTransaction: .admin
        case .createTable, .widenColumns, .writeTables, .holdChanges: .writer
        case .dropTable, .truncateTable, .alterTable, .setLogLevel, .changeSetting,
            .reloadSettings, .transferLeadership, .compact, .cancelStatement,
            .addMember,
            .promoteMember,
            .removeMember, .replaceMember:
            .admin
        }
    }

    /// What a caller should do when it is unknown whether the action took effect.
    var remedyForUnknownOutcome: String {
        switch self {
        case .createTable: "retry the action; ALREADY_EXISTS then means that the table exists"
        case .dropTable: "retry the action; NOT_FOUND then means that the table was dropped"
        case .pinBackup, .unpinBackup, .recordBackup, .retainLog: "retry the action"
        case .balance, .pauseBalance, .resumeBalance, .recoverShards, .shardMap: "retry the action"
        case .scrub, .startScrub, .discardLog, .rollbackTransaction: "retry the action"
        case .resumeExpiry, .holdChanges, .widenColumns: "retry the action"
        case .alterTable: "check the table's columns"
        case .writeTables: "check whether the rows were written"
        case .transferLeadership: "check the current leader with marble status"
        case .addMember, .promoteMember, .removeMember, .replaceMember:
            "check the membership with marble members"
        case .tables, .status, .health, .metrics, .members, .setLogLevel, .settings, .changeSetting,
            .reloadSettings, .pin, .unpin, .compact, .session, .positions, .truncateTable,
            .cancelStatement, .materializedViews, .sources, .sinks:
            "retry the action"
        }
    }

    /// Whether a node without tables has others do it, though it needn't be the leader.
    var needsTables: Bool {
        self == .tables || self == .session || self == .positions || self == .shardMap
            || self == .materializedViews || self == .sources || self == .sinks
            || self == .widenColumns
    }

    /// Whether it waits until a node's shards have moved, which can take hours.
    var drainsNode: Bool { self == .removeMember || self == .replaceMember }

    /// Whether it is passed on to the leader as it is. Pins reach the leader with their owner instead.
    var needsLeader: Bool {
        switch self {
        case .createTable, .dropTable, .truncateTable, .alterTable, .writeTables,
            .transferLeadership, .compact, .addMember,
            .promoteMember, .removeMember, .replaceMember:
            true
        case .pauseBalance, .resumeBalance, .recoverShards: true
        case .resumeExpiry, .holdChanges: true
        case .pin, .unpin, .pinBackup, .unpinBackup, .rollbackTransaction, .widenColumns: false
        case .recordBackup, .retainLog, .balance, .shardMap, .scrub, .startScrub, .discardLog: false
        case .tables, .status, .health, .metrics, .members, .setLogLevel, .settings, .changeSetting,
            .reloadSettings, .session, .positions, .cancelStatement, .materializedViews, .sources,
            .sinks:
            false
        }
    }
}
