internal import Logging
package import MarbleCluster
package import MarbleDB
package import MarbleFlight
package import MarbleMetrics
internal import MarbleSQL
internal import MarbleSQLService
internal import NIOConcurrencyHelpers
package import NIOCore

/// A node's flights and actions: what `FlightServer` calls for everything that isn't between peers.
package final class DatabaseFlightService: FlightService {
    /// As at the start; `settingsInEffect` has what was changed since.
    let configuration: NodeConfiguration
    let runningConfiguration: NIOLockedValueBox<NodeConfiguration>
    let database: Database
    let metrics: MetricsRegistry
    let clients: LeaderClients
    let logging: NodeLogging
    let logger: Logger
    let callLog: CallLog
    let backups: BackupMonitor
    /// The term in which this node, as its leader, is known to have applied all earlier entries.
    let barrierTerm = NIOLockedValueBox<UInt64>(0)
    /// When the newest linearizable read of this node began.
    let lastBarrier = NIOLockedValueBox<ContinuousClock.Instant?>(nil)
    /// How many rows reads have looked at and returned.
    let readRows = NIOLockedValueBox((scannedCount: 0, returnedCount: 0))
    let writeBudget = WriteBudget()
    let largePutTurns = TurnQueue()
    let gate: WriteGate
    let puts = OpenPuts()
    let stage = NIOLockedValueBox(NodeStage.starting)
    let sql: SQLResources
    let sqlProcess: SQLProcess
    private let stagingSweep = NIOLockedValueBox<Task<Void, Never>?>(nil)
    /// Calls this node itself, without credentials; nil again once it has stopped, as the client holds the service.
    let localClient = NIOLockedValueBox<FlightClient?>(nil)
    private let server = NIOLockedValueBox<RaftServer?>(nil)

    package init(
        configuration: NodeConfiguration, database: Database,
        peerConfiguration: FlightClientConfiguration, metrics: MetricsRegistry,
        logging: NodeLogging, eventLoopGroup: any EventLoopGroup
    ) {
        self.configuration = configuration
        runningConfiguration = NIOLockedValueBox(configuration)
        self.database = database
        self.metrics = metrics
        self.logging = logging
        logger = logging.logger(.node)
        callLog = CallLog(logging)
        backups = BackupMonitor(dataDirectory: configuration.dataDirectory)
        gate = WriteGate(database)
        let sqlMetrics = SQLMetrics(factory: metrics)
        sql = SQLResources(
            database,
            running: RunningStatements(timeout: configuration.sql.timeout) {
                sqlMetrics.record($0, $1)
            })
        sqlProcess = SQLProcess(
            configuration.sql, dataDirectory: configuration.dataDirectory, tables: sql.tables,
            logger: logger)
        clients = LeaderClients(
            peerConfiguration, group: eventLoopGroup,
            messageByteCountMax: configuration.messageByteCountMax,
            electionTimeout: configuration.electionTimeout, metrics: metrics,
            logger: logging.logger(.flightClient))
    }

    /// Gives the service its group. Calls that come before are refused.
    package func attach(_ raft: RaftServer) {
        server.withLockedValue { $0 = raft }
        let sweep = Task { [weak self] in
            var tables = AbandonedStagingTables()
            while (try? await Task.sleep(for: AbandonedStagingTables.idleTimeMax / 12)) != nil {
                guard await self?.drop(&tables) != nil else { return }
            }
        }
        stagingSweep.withLockedValue { $0 = sweep }
    }

    /// Closes the connections to other nodes.
    package func stop() async {
        stagingSweep.withLockedValue { $0.take() }?.cancel()
        await sqlProcess.stop()
        await clients.close()
        await localClient.withLockedValue { $0.take() }?.close()
    }

    var flightSQL: FlightSQLService {
        FlightSQLService(sql: SQLService(host: NodeSQLHost(service: self), resources: sql))
    }

    var nodeID: UInt64 { (try? raft())?.nodeID ?? configuration.nodeID }

    func raft() throws(FlightError) -> RaftServer {
        guard let raft = server.withLockedValue({ $0 }) else {
            throw FlightError(.unavailable, "node \(nodeID) is starting; try again")
        }
        return raft
    }

    /// Calls that one node passes on to another need the role of a peer, whoever made them first. What else a `do_put`
    /// needs, its first message says: the parameters of a query come by one, too.
    package func requiredRole(for method: FlightMethod, metadata: FlightMetadata) -> FlightRole {
        guard metadata.first(Forwarding.header) == nil else { return .peer }
        return method == .doPut ? .reader : method.requiredRole
    }

    package func streamDelegate(for call: FlightCall) -> (any FlightStreamDelegate)? {
        guard call.method == .doPut else { return nil }
        let put = PutStream(call, service: self)
        puts.add(put)
        return put
    }

    package func handshake(
        requests: FlightReader<FlightHandshakeRequest>,
        responses: FlightWriter<FlightHandshakeResponse>, context: FlightCallContext
    ) async throws {
        // Drivers that were given a user and a password send these first, and pass on what they get. Here nobody asks for it.
        context.addResponseHeader("authorization", "Bearer none")
        try await responses.write(FlightHandshakeResponse())
    }

    /// `streamDelegate(for:)` takes these calls, but for those that came while the node was starting.
    package func doPut(
        reader: FlightReader<FlightData>, writer: FlightWriter<FlightPutResult>,
        context: FlightCallContext
    ) async throws {
        throw FlightError(.unavailable, "this node was still starting; try again")
    }

    package func doExchange(
        reader: FlightReader<FlightData>, writer: FlightWriter<FlightData>,
        context: FlightCallContext
    ) async throws {
        throw FlightError(
            .unimplemented,
            "do_exchange is reserved for cluster nodes; write with do_put, read with do_get")
    }

    /// Runs a call's body, and turns its error into a status.
    func answering<Result: Sendable>(
        _ body: () async throws -> Result
    ) async throws(FlightError) -> Result {
        do {
            return try await body()
        } catch {
            throw FlightError(answering: error)
        }
    }
}
