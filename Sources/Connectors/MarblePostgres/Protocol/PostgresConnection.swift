internal import CMarblePostgres
internal import Foundation
internal import MarbleConnector
internal import MarbleQuery
internal import Synchronization

/// A session of libpq, whose values have one text form whatever the server's settings are. One task at a time uses it.
final class PostgresConnection: @unchecked Sendable {
    // Sendable: only `queue` uses the handle.

    /// Rows of `COPY`, or replication messages.
    struct Messages: Sendable {
        var bytes: [UInt8] = []
        var ranges: [Range<Int>] = []
        var isAtEnd: Bool = false
    }

    private let queue: DispatchQueue = DispatchQueue(label: "libpq")
    private var handle: OpaquePointer?
    private let isCancelled: Atomic<Bool> = Atomic(false)
    /// As `server_version_num`.
    private(set) var version: Int = 0
    /// The ID of the server's process.
    private(set) var process: Int32 = 0
    /// That of the last statement.
    private var changedRowCount: Int = 0

    static let readByteCountMax: Int = 1 << 20
    /// A slow cluster may keep the command from reading for any time, so TCP detects a lost client instead of a timeout.
    private static let settings: String = """
        SELECT pg_catalog.set_config(name, wanted, false) FROM pg_catalog.pg_settings JOIN (VALUES
        ('search_path', ''), ('standard_conforming_strings', 'on'), ('quote_all_identifiers', 'off'), ('DateStyle', 'ISO, YMD'),
        ('TimeZone', 'UTC'), ('IntervalStyle', 'iso_8601'), ('extra_float_digits', '3'), ('bytea_output', 'hex'),
        ('lc_monetary', 'C'), ('row_security', 'off'), ('jit', 'off'), ('synchronous_commit', 'local'),
        ('default_transaction_isolation', 'read committed'), ('client_min_messages', 'error'),
        ('statement_timeout', '0'), ('lock_timeout', '0'), ('transaction_timeout', '0'), ('idle_session_timeout', '0'),
        ('idle_in_transaction_session_timeout', '0'), ('wal_sender_timeout', '0'), ('tcp_keepalives_idle', '15'),
        ('tcp_keepalives_interval', '5'), ('tcp_keepalives_count', '3'), ('client_connection_check_interval', '1000')
        ) AS own (name, wanted) USING (name) WHERE context = 'user'
          AND (name <> 'client_connection_check_interval' OR pg_catalog.version() LIKE '%linux%')
        """

    init(to address: PostgresAddress, isReplication: Bool, isKnownToWork: Bool = true) async throws
    {
        if try await !connect(
            to: address, isReplication: isReplication, isKnownToWork: isKnownToWork)
        {
            // A pooler would pass settings and locks on to other clients, but it never shares a replication connection.
            do {
                if !isReplication {
                    _ = try await connect(
                        to: address, isReplication: true, isKnownToWork: isKnownToWork)
                }
                try await run("IDENTIFY_SYSTEM")
            } catch let error where !ConnectorError(upstream: error).isTransient {
                throw ConnectorError(
                    "the connection passes through a pooler or proxy, such as PgBouncer, that provides no replication connection (\(error)); connect directly to PostgreSQL"
                )
            }
        }
        try await run(Self.settings)
    }

    /// Leaves the session's settings alone, so that it can pass through a pooler.
    init(sharing address: PostgresAddress, isKnownToWork: Bool) async throws {
        _ = try await connect(to: address, isReplication: false, isKnownToWork: isKnownToWork)
    }

    /// Returns whether the connection is direct. A pooler announces a process ID of its own.
    private func connect(to address: PostgresAddress, isReplication: Bool, isKnownToWork: Bool)
        async throws -> Bool
    {
        let announced = try await blocking { [self] in
            libpq.finish(handle.take())
            handle = try address.connect(isReplication: isReplication, isKnownToWork: isKnownToWork)
            version = Int(libpq.serverVersion(handle))
            return libpq.backendPID(handle)
        }
        process =
            try await run("SELECT pg_catalog.pg_backend_pid()").joined().first.flatMap { Int32($0) }
            ?? 0
        return process == announced
    }

    deinit { libpq.finish(handle) }

    func close() async throws { try await blocking { [self] in libpq.finish(handle.take()) } }

    /// Returns the last statement's rows, with empty strings for nulls. After `COPY` or `START_REPLICATION`, call `read`.
    @discardableResult
    func run(_ sql: String) async throws -> [[String]] {
        try await blocking { [self] in
            guard libpq.sendQuery(handle, sql) == 1 else { throw Self.failure(of: handle) }
            return try results()
        }
    }

    /// Runs a single statement whose parameters are in the binary format.
    func run(_ sql: String, parameters: [[UInt8]]) async throws -> [[String]] {
        try await blocking { [self] in
            let lengths = parameters.map { Int32($0.count) }
            let status = parameters.reduce(into: [UInt8](), +=).withUnsafeBytes { bytes in
                var next = bytes.baseAddress?.assumingMemoryBound(to: CChar.self)
                let values = parameters.map { exchange(&next, with: next?.advanced(by: $0.count)) }
                return libpq.sendQueryParams(
                    handle, sql, Int32(values.count), nil, values, lengths, lengths.map { _ in 1 },
                    0)
            }
            guard status == 1 else { throw Self.failure(of: handle) }
            return try results()
        }
    }

    /// The rows of a query, by the names of its columns.
    func rows<Row: Decodable>(of query: String) async throws -> [Row] {
        try await run("SELECT row_to_json(own) FROM (\(query)) AS own").joined().map {
            try JSONDecoder().decode(Row.self, from: Data($0.utf8))
        }
    }

    /// The only row of a query.
    func row<Row: Decodable>(of query: String) async throws -> Row {
        let all: [Row] = try await rows(of: query)
        guard let row = all.first else {
            throw ReplicationMessage.malformed
        }
        return row
    }

    /// Returns what has arrived, or else what arrives first within some time.
    func read(waiting duration: Duration) async throws -> Messages {
        try await blocking { [self] in
            var messages: Messages = Messages()
            while messages.bytes.count < Self.readByteCountMax, !messages.isAtEnd {
                var buffer: UnsafeMutablePointer<CChar>?
                switch Int(libpq.getCopyData(handle, &buffer, 1)) {
                case 0:
                    guard try receive(within: messages.ranges.isEmpty ? duration : .zero) else {
                        return messages
                    }
                case -1:
                    _ = try results()
                    messages.isAtEnd = true
                case ..<0: throw Self.failure(of: handle)
                case let count:
                    messages.ranges.append(messages.bytes.count..<messages.bytes.count + count)
                    messages.bytes.append(
                        contentsOf: UnsafeRawBufferPointer(start: buffer, count: count))
                    libpq.freemem(buffer)
                }
            }
            return messages
        }
    }

    func send(_ message: [UInt8]) async throws {
        try await blocking { [self] in
            guard libpq.putCopyData(handle, message, Int32(message.count)) == 1,
                libpq.flush(handle) == 0
            else { throw Self.failure(of: handle) }
        }
    }

    /// Completes a `COPY FROM`, and returns its number of rows.
    func endCopy() async throws -> Int {
        try await blocking { [self] in
            guard libpq.putCopyEnd(handle, nil) == 1 else { throw Self.failure(of: handle) }
            _ = try results()
            return changedRowCount
        }
    }

    private func blocking<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value)
        async throws -> Value
    {
        try Task.checkCancellation()
        return try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { continuation in
                queue.async { continuation.resume(with: Result(catching: body)) }
            }
        } onCancel: {
            isCancelled.store(true, ordering: .relaxed)
        }
    }

    private func receive(within duration: Duration) throws -> Bool {
        guard !isCancelled.load(ordering: .relaxed) else { throw CancellationError() }
        var socket: pollfd = pollfd(fd: libpq.socket(handle), events: Int16(POLLIN), revents: 0)
        let isReadable: Bool = poll(&socket, 1, Int32(duration / .milliseconds(1))) > 0
        // TLS may have buffered bytes that the socket doesn't show.
        guard libpq.consumeInput(handle) == 1 else { throw Self.failure(of: handle) }
        return isReadable
    }

    private func results() throws -> [[String]] {
        var rows: [[String]] = []
        while true {
            while libpq.isBusy(handle) == 1 { _ = try receive(within: .milliseconds(200)) }
            guard let result = libpq.getResult(handle) else { return rows }
            defer { libpq.clear(result) }
            switch libpq.resultStatus(result) {
            // `PGRES_EMPTY_QUERY`, `PGRES_COMMAND_OK` and `PGRES_TUPLES_OK`.
            case 0...2:
                changedRowCount = libpq.cmdTuples(result).flatMap { Int(String(cString: $0)) } ?? 0
                rows = (0..<libpq.ntuples(result)).map { row in
                    (0..<libpq.nfields(result)).map {
                        libpq.getvalue(result, row, $0).map { String(cString: $0) } ?? ""
                    }
                }
            // `PGRES_COPY_OUT`, `PGRES_COPY_IN` and `PGRES_COPY_BOTH`.
            case 3, 4, 8: return []
            default:
                // SQLSTATE, message, detail, hint, context and constraint.
                let fields: [String?] = "CMDHWn".utf8.map {
                    libpq.resultErrorField(result, Int32($0)).map { String(cString: $0) }
                }
                guard let state = fields[0] else { throw Self.failure(of: handle) }
                // The connection accepts another statement only after the end of this one.
                _ = try? results()
                throw PostgresError(
                    state: state,
                    description: "PostgreSQL: "
                        + fields[1...3].compactMap(\.self).joined(separator: "; "),
                    context: fields[4], constraint: fields[5])
            }
        }
    }

    static func failure(of handle: OpaquePointer?) -> ConnectorError {
        let message: String = libpq.errorMessage(handle).map { String(cString: $0) } ?? ""
        return ConnectorError(
            "PostgreSQL: " + message.split(whereSeparator: \.isWhitespace).joined(separator: " "),
            isTransient: true)
    }
}

/// PostgreSQL and MarbleDB quote alike.
extension String {
    var identifier: String { quoted(with: UInt8(ascii: "\"")) }
    var literal: String { quoted(with: UInt8(ascii: "'")) }
}

extension Sequence<UInt32> {
    /// An array of OIDs in PostgreSQL.
    var oidArray: String { "'{\(map { "\($0)" }.joined(separator: ","))}'::oid[]" }
}
