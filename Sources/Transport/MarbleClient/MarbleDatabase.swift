public import MarbleFlight
internal import Synchronization

/// A database of Arrow tables: either a remote cluster or, with the `MarbleEmbedded` module, a
/// directory opened in this process.
///
/// ```swift
/// let db = try await MarbleDatabase.connect(to: "localhost:5001")
/// try await db.write([Trade(id: 1, price: 120)], to: "trades", key: "id")
/// for try await trade in db.read("trades", as: Trade.self, where: "price > ?", [100]) { print(trade) }
/// await db.close()
/// ```
///
/// A database is safe to use from any number of tasks concurrently. All methods throw
/// ``MarbleDatabaseError``.
public final class MarbleDatabase: Sendable {
    /// A closure that is a lock's whole value is wrapped again each time that it is read.
    private struct Handlers { var notice: (@Sendable (String) -> Void)? }

    private let handlers: Mutex<Handlers> = Mutex(Handlers())
    /// Nil once the database is closed.
    private let openCalls: Mutex<(any DatabaseCalls)?>
    let sessions = WriteSessions()

    /// Makes a database that is reached by some calls.
    package init(_ calls: any DatabaseCalls) {
        openCalls = Mutex(calls)
    }

    var calls: any DatabaseCalls { openCalls.withLock { $0 } ?? ClosedCalls() }

    /// Receives the notices of reads, statements and subscriptions, such as the warning that a
    /// materialized view has failed and its rows are outdated.
    ///
    /// The handler runs in the reading task, before that task receives the affected rows. If it is
    /// `nil`, which is the default, notices are logged as warnings with the label `marble.client`.
    public var noticeHandler: (@Sendable (String) -> Void)? {
        get { handlers.withLock { $0 }.notice }
        set { handlers.withLock { $0.notice = newValue } }
    }

    /// Connects to a node of a cluster.
    ///
    /// If the cluster's shards are on subsets of its nodes, the database discovers the other nodes
    /// in the background. It then spreads its calls over those that it can reach, and sends key
    /// lookups to a replica of the key's shard.
    /// - Parameters:
    ///   - endpoint: `host:port`, or `[address]:port` for IPv6.
    ///   - tls: The TLS configuration, or `nil` for plaintext.
    ///   - token: The bearer token, if the nodes require authentication.
    public static func connect(
        to endpoint: String, tls: FlightClientTLS? = nil, token: String? = nil
    ) async throws(MarbleDatabaseError) -> MarbleDatabase {
        try await connect(to: [endpoint], tls: tls, token: token)
    }

    /// Connects to several nodes of a cluster. While one node is unreachable, calls fail over to
    /// the others.
    public static func connect(
        to endpoints: [String], tls: FlightClientTLS? = nil, token: String? = nil
    ) async throws(MarbleDatabaseError) -> MarbleDatabase {
        let scheme = tls == nil ? "grpc+tcp" : "grpc+tls"
        var locations: [FlightLocation] = []
        for endpoint in endpoints {
            let location = FlightLocation(uri: "\(scheme)://\(endpoint)")
            guard location.address != nil else {
                throw MarbleDatabaseError(
                    .invalidArgument,
                    "\"\(endpoint)\" isn't an endpoint; write host:port, or [address]:port for IPv6"
                )
            }
            locations.append(location)
        }
        var configuration = FlightClusterConfiguration(locations: locations)
        configuration.client.tls = tls
        let mark = SessionMarkCookie()
        configuration.client.middleware = [mark.middleware]
        configuration.client.messageByteCountMax = 1 << 30
        if let token { configuration.client.authorization = { "Bearer \(token)" } }
        do throws(FlightError) {
            let client = try FlightClusterClient(configuration: configuration)
            do throws(FlightError) {
                _ = try await client.listActions()
            } catch {
                await client.close()
                throw error
            }
            return MarbleDatabase(RoutedCalls(client, mark: mark))
        } catch {
            throw MarbleDatabaseError(error)
        }
    }

    /// Ends open calls and releases the database's resources. The database can't be used
    /// afterwards.
    public func close() async {
        let calls = openCalls.withLock { $0.take() }
        await calls?.close()
    }

    // MARK: Tables

    /// All tables, by name.
    public func tables() async throws(MarbleDatabaseError) -> [MarbleTable] {
        do {
            return try await calls.tables()
        } catch let error as FlightError {
            throw MarbleDatabaseError(error)
        } catch {
            throw MarbleDatabaseError(
                .failed,
                "the list of tables can't be read: check that the server is a compatible version of MarbleDB",
                cause: error)
        }
    }

    /// Returns a table's schema.
    public func schema(of table: String) async throws(MarbleDatabaseError) -> ArrowSchema {
        do {
            return try await calls.schema(of: table)
        } catch {
            throw MarbleDatabaseError(error, table: table)
        }
    }

    /// Removes a table with all its rows.
    public func drop(_ table: String) async throws(MarbleDatabaseError) {
        do {
            let body = try JSONText.object(["table": table])
            _ = try await calls.act("drop_table", body: body)
        } catch {
            throw MarbleDatabaseError(error, table: table, isWrite: true)
        }
    }
}

/// A summary of a table.
public struct MarbleTable: Sendable, Hashable, Codable {
    /// The table's name.
    public var name: String
    /// The primary key columns, in order; empty if the table has no key.
    public var key: [String]
    /// The partition key: primary key columns in key order, or `["*"]` for a partitioned table
    /// without a key; `nil` if the table isn't partitioned.
    public var partitionBy: [String]?
    /// The number of rows.
    public var rowCount: Int
    /// The approximate size of the rows, in bytes.
    public var byteCount: Int

    private enum CodingKeys: String, CodingKey {
        case name
        case key = "primary_key"
        case partitionBy = "partition_by"
        case rowCount = "rows"
        case byteCount = "bytes"
    }
}
