import MarbleArrow
import MarbleClient
import MarbleCluster
import MarbleFlight
import MarbleServer

/// A row of a node's system flight `transactions`.
struct OpenTransaction: Sendable {
    let member: NodeStatus.Member
    let id: UInt64
    let user: String?
    let client: String?
    let seconds: Double
    let idleSeconds: Double
    let hasSnapshot: Bool
    let changedByteCount: UInt64

    /// Queries a node. The oldest transaction comes first.
    static func fetch(from member: NodeStatus.Member, _ base: FlightClientConfiguration)
        async throws(ServerError) -> [OpenTransaction]
    {
        do {
            let configuration = base.connecting(to: try Endpoint(member.endpoint))
            return try await FlightClient.with(configuration) { client in
                let reader = try await client.doGet(
                    ReadRequest.system("transactions").ticket(),
                    options: FlightCallOptions(timeout: .seconds(10)))
                var found: [OpenTransaction] = []
                for try await batch in reader.batches {
                    for row in 0..<batch.rowCount {
                        found.append(try OpenTransaction(batch, row: row, on: member))
                    }
                }
                return found
            }
        } catch {
            let refusal: FlightError? = error as? FlightError
            let reason: String =
                refusal?.code == .notFound
                ? "it runs a release before 0.5.0"
                : ClientAccess.explain(refusal?.message ?? "\(error)")
            throw ServerError(
                .unreachable, "node \(member.nodeID) didn't list its transactions: \(reason)",
                cause: error)
        }
    }

    private init(_ batch: ArrowRecordBatch, row: Int, on member: NodeStatus.Member) throws {
        func value(_ name: String) -> ArrowValue {
            batch.schema.index(of: name).map { batch.columns[$0].value(at: row) } ?? .null
        }
        func text(_ name: String) -> String? {
            guard case .text(let text) = value(name) else { return nil }
            // A name can come from a token's issuer, and must not control the terminal.
            return text.unicodeScalars.map { scalar -> String in
                scalar.properties.generalCategory == .control ? " " : String(scalar)
            }.joined()
        }
        guard case .uint(let id) = value("id"), case .double(let seconds) = value("seconds"),
            case .double(let idleSeconds) = value("idle_seconds"),
            case .uint(let byteCount) = value("changed_bytes"),
            (0..<1e12).contains(seconds), (0..<1e12).contains(idleSeconds)
        else { throw FlightError(.internal, "its answer has an unknown form") }
        self.member = member
        self.id = id
        self.user = text("user")
        self.client = text("client")
        self.seconds = seconds
        self.idleSeconds = idleSeconds
        self.hasSnapshot = value("snapshot_index") != ArrowValue.null
        self.changedByteCount = byteCount
    }

    var ageText: String { durationText(milliseconds: Int64(seconds * 1000)) }
    var idleText: String { durationText(milliseconds: Int64(idleSeconds * 1000)) }
}
