internal import MarbleArrow
internal import MarbleFlight
internal import MarblePostgresValues
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOCore

/// The settings of one connection. It passes those that affect SQL on to the `SQLSession`.
struct SessionSettings: Sendable {
    /// The settings that differ from their defaults, with the parsed form of those that each statement needs.
    private struct Values: Equatable {
        /// By names in lowercase.
        private(set) var texts: [String: String] = [:]
        private(set) var style: TextStyle = TextStyle()
        private(set) var statementTimeout: Duration?
        private(set) var idleTimeout: Duration?
        private(set) var mode: SQLTransactionMode = SQLTransactionMode()
        /// The schemas that `search_path` named when it was set. They needn't exist.
        private(set) var schemas: [String] = []

        /// An estimate of the memory of a copy that shares nothing.
        var memoryByteCount: Int {
            texts.reduce(64 * schemas.count) { $0 + 160 + $1.key.utf8.count + $1.value.utf8.count }
        }

        mutating func set(_ key: String, to text: String?, schemas: [String] = []) {
            texts[key] = text
            var duration: Duration? {
                text.flatMap(Setting.milliseconds).flatMap { $0 > 0 ? .milliseconds($0) : nil }
            }
            switch key {
            case "timezone": style.timeZone = text == "UTC" || text == "Etc/UTC" ? nil : text
            case Setting.dialect.name: style.hasPostgresMeaning = text == "postgresql"
            case "intervalstyle": style.hasISOIntervals = text == "iso_8601"
            case "statement_timeout": statementTimeout = duration
            case "idle_in_transaction_session_timeout": idleTimeout = duration
            case "default_transaction_read_only": mode.isReadOnly = text == "on"
            case "default_transaction_isolation":
                mode.isolation = text == "serializable" ? .serializable : .snapshot
            case "search_path": self.schemas = schemas
            default: break
            }
        }
    }

    private static let byteCountMax: Int = 256 << 10
    /// Apart from savepoints, a connection keeps the initial and the reported values, the current and the lasting ones, and those
    /// from before its transaction.
    private static let versionCountMax: Int = 5

    let login: Login
    private let requested: [(name: String, value: String)]
    /// The values that `RESET` restores.
    private var initial: Values = Values()
    private var current: Values = Values() { didSet { revision += 1 } }
    /// The values after the transaction; nil without a `SET LOCAL`.
    private var lasting: Values? { didSet { revision += 1 } }
    /// Two copies with the same revision share their values.
    private(set) var revision: Int = 0
    /// Covers the largest values that the connection has had; nil while those are small.
    private var reservation: MemoryReservation?
    /// The values that the client knows.
    private var reported: [String: String]?
    /// The mode of the open transaction.
    var transactionMode: SQLTransactionMode?

    init(_ login: Login, services: WireServices) throws {
        self.login = login
        requested =
            try login.parameters.filter { $0.name == "options" }
            .flatMap { try StartupOptions.settings(in: $0.value) }
            + login.parameters.filter { $0.name != "options" && $0.name != "replication" }
        current.set("max_connections", to: services.connectionsMax()?.description)
        if services.dialectDatabases.contains(where: { $0 == "*" || $0 == login.database }) {
            current.set(Setting.dialect.name, to: "postgresql")
        }
    }

    /// Applies the startup parameters.
    mutating func start(in session: SQLSession) async throws {
        let identity = session.host.caller?.identity
        current.set("session_authorization", to: identity?.name ?? login.user)
        if identity?.role ?? .admin >= .admin { current.set("is_superuser", to: "on") }
        if case let main = SchemaNames(session.host).main, main != SchemaNames.alias {
            current.set("search_path", to: main)
        }
        for (name, value) in requested {
            try await set(name.lowercased(), to: value, isLocal: false, in: session)
        }
        initial = current
    }

    // MARK: Reading

    var user: String { current.texts["session_authorization"] ?? login.user }
    var schemas: [String] { current.schemas }
    var hasPostgresMeaning: Bool { current.style.hasPostgresMeaning }
    var style: TextStyle { current.style }
    var statementTimeout: Duration? { current.statementTimeout }
    var idleInTransactionTimeout: Duration? { current.idleTimeout }

    /// What a copy keeps in memory after the settings have changed.
    var memoryByteCount: Int { current.memoryByteCount + (lasting?.memoryByteCount ?? 0) }

    var defaultMode: SQLTransactionMode {
        get { current.mode }
        set {
            for (key, text) in Self.texts(of: newValue) {
                current.set("default_\(key)", to: text)
                lasting?.set("default_\(key)", to: text)
            }
        }
    }

    private static func texts(of mode: SQLTransactionMode) -> [String: String] {
        [
            "transaction_isolation": mode.isolation == .serializable
                ? "serializable" : "repeatable read",
            "transaction_read_only": mode.isReadOnly ? "on" : "off",
        ]
    }

    /// Whether the client wants messages of a severity.
    func shows(_ severity: Severity) -> Bool {
        switch (current.texts["client_min_messages"], severity) {
        case ("error", .warning), ("error", .notice), ("warning", .notice): false
        default: true
        }
    }

    var all: [(name: String, value: String)] {
        Set(Setting.all.keys).union(current.texts.keys).sorted().map {
            (Setting.all[$0]?.name ?? $0, (try? value(of: $0)) ?? "")
        }
    }

    func value(of key: String) throws -> String {
        guard
            let value = current.texts[key] ?? Self.texts(of: transactionMode ?? defaultMode)[key]
                ?? Setting.all[key]?.initial
        else { throw Self.unknown(key) }
        return value
    }

    private static func unknown(_ name: String) -> WireError {
        WireError(
            .undefinedObject,
            "unrecognized configuration parameter \(Setting.quoted(name)); SHOW ALL lists the parameters"
        )
    }

    var hasUnreported: Bool { reported != current.texts }

    /// Appends a `ParameterStatus` for each reported setting whose value the client doesn't know.
    mutating func writeChanges(to output: inout ByteBuffer) {
        for setting in Setting.reported {
            let key = setting.name.lowercased()
            guard reported == nil || reported?[key] != current.texts[key] else { continue }
            output.writeMessage("S") {
                $0.writeTerminated(setting.name)
                $0.writeTerminated(current.texts[key] ?? setting.initial)
            }
        }
        reported = current.texts
    }

    // MARK: Changing

    /// Returns the statement's rows, if it has a result.
    @discardableResult
    mutating func run(
        _ statement: SettingStatement, parameters: [ParameterValue] = [], in session: SQLSession
    ) async throws -> ArrowRecordBatch? {
        var rows: [[String]] = []
        switch statement.syntax {
        case .set(let key, let items, let isLocal):
            let texts = key == "search_path" ? items?.map(SchemaNames.pathItem) : items
            try await set(
                key, to: texts?.joined(separator: ", "), isLocal: isLocal,
                requiresSchemas: statement.isUse, in: session)
        case .reset(let key?): try await set(key, to: nil, isLocal: false, in: session)
        case .reset(nil):
            try adopt(initial, in: session)
            lasting = nil
        case .show(let key?): rows = [[try value(of: key)]]
        case .show(nil): rows = all.map { [$0.name, $0.value, ""] }
        case .select(let calls):
            rows = [[]]
            for call in calls {
                let arguments = try call.arguments.map { try Self.text(of: $0, parameters) }
                let key = arguments[0]?.lowercased() ?? ""
                if call.isChange {
                    let flag = arguments[2] ?? ""
                    // The binary format of true is the byte 1.
                    let isLocal = ViewWaitSetting.value(of: flag) ?? (flag == "\u{1}")
                    try await set(key, to: arguments[1], isLocal: isLocal, in: session)
                }
                rows[0].append(try value(of: key))
            }
        }
        guard !rows.isEmpty else { return nil }
        var batch = ArrowRecordBatchBuilder(schema: statement.schema)
        for row in rows {
            for (column, text) in zip(batch.columns, row) { column.append(ArrowValue.text(text)) }
        }
        return try batch.makeBatch()
    }

    private static func text(
        of argument: SQLSettingStatement.Argument, _ parameters: [ParameterValue]
    ) throws -> String? {
        switch argument {
        case .constant(let text): return text
        case .parameter(let number):
            guard number < parameters.count else {
                throw WireError(.protocolViolation, "parameter $\(number + 1) has no value")
            }
            return parameters[number].bytes.map { String(buffer: $0) }
        }
    }

    /// Ends the effect of `SET LOCAL`.
    mutating func endTransaction(in session: @autoclosure () -> SQLSession) async {
        // Only opening a session can fail, and earlier values have opened it if they need one.
        if let values = lasting.take() { try? adopt(values, in: session()) }
    }

    /// Undoes the changes since an earlier copy.
    mutating func restore(_ earlier: SessionSettings, in session: @autoclosure () -> SQLSession)
        async
    {
        if current != earlier.current { try? adopt(earlier.current, in: session()) }
        lasting = earlier.lasting
    }

    private mutating func adopt(_ values: Values, in session: SQLSession) throws {
        try session.set(
            schemas: values.schemas, timeZone: values.style.timeZone,
            waitsForViews: values.texts[ViewWaitSetting.name] == "on")
        current = values
    }

    /// - Parameters:
    ///   - value: nil for the value at startup.
    ///   - requiresSchemas: whether a search path must have only schemas that exist.
    private mutating func set(
        _ key: String, to value: String?, isLocal: Bool, requiresSchemas: Bool = false,
        in session: SQLSession
    ) async throws {
        // A name with a dot belongs to the application.
        guard let setting = Setting.all[key] ?? (key.contains(".") ? Setting(key, "", .text) : nil)
        else { throw Self.unknown(key) }
        let others = current.texts.lazy.filter { $0.key != key }
        let byteCount = others.reduce(0) { $0 + $1.key.utf8.count + $1.value.utf8.count }
        guard byteCount + key.utf8.count + (value?.utf8.count ?? 0) <= Self.byteCountMax else {
            throw WireError(
                .programLimitExceeded,
                "a session's settings are limited to \(Self.byteCountMax >> 10) KiB; reset some")
        }
        var text = try setting.normalized(value ?? initial.texts[key] ?? setting.initial)
        var schemas = initial.schemas
        switch key {
        case _ where value == nil: break
        case _ where text.utf8.contains(0):
            throw setting.refusal(of: text, "remove the null character")
        case "timezone" where text != "UTC" && text != "Etc/UTC":
            guard let name = Setting.zoneName(text), try await session.setTimeZone(name) else {
                throw setting.refusal(of: text, "use a name such as 'Europe/Berlin'")
            }
            text = session.host.caller?.session?.timeZone ?? "UTC"
        case "search_path":
            let names = SchemaNames(session.host)
            guard let path = try await names.searchPath(text, user: user) else {
                throw setting.refusal(of: text, "list only schemas that you may use")
            }
            guard !requiresSchemas || path.allSatisfy(names.exists) else {
                throw setting.refusal(of: text, "specify a schema that exists")
            }
            schemas = path
        case "role" where text != "none" && text != user,
            "session_authorization" where text != user:
            throw WireError(
                .insufficientPrivilege,
                "a session can't change its user; connect as \(Setting.quoted(text))")
        default: break
        }
        var (values, later) = (current, isLocal ? lasting ?? current : lasting)
        values.set(key, to: text, schemas: schemas)
        if !isLocal { later?.set(key, to: text, schemas: schemas) }
        try reserve(max(values.memoryByteCount, later?.memoryByteCount ?? 0), in: session)
        try adopt(values, in: session)
        lasting = later
    }

    private mutating func reserve(_ versionByteCount: Int, in session: SQLSession) throws {
        let byteCount = Self.versionCountMax * versionByteCount
        guard byteCount > reservation?.byteCount ?? StatementMemory.freeByteCount else { return }
        guard let reservation else {
            self.reservation = try session.host.memory.reserve(byteCount, for: .connection)
            return
        }
        try reservation.resize(to: byteCount)
    }
}
