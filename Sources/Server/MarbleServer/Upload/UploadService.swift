internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleFiles
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleQuery
internal import MarbleSQLService
internal import MarbleStore
internal import NIOCore

/// Serves `POST /api/tables/NAME`: checks the caller, applies the limits, and runs an `Upload`.
struct UploadService: Sendable {
    private static let actionType: String = "upload"

    private let engine: Engine
    private let router: LeaderRouter
    private let callLog: CallLog
    private let widener: TableWidener
    private let refusals: UploadRefusals
    private let spellings: UploadSpellings = UploadSpellings()

    init(
        engine: Engine, router: LeaderRouter, callLog: CallLog, widener: TableWidener,
        refusals: UploadRefusals
    ) {
        (self.engine, self.router, self.callLog) = (engine, router, callLog)
        (self.widener, self.refusals) = (widener, refusals)
    }

    var route: HTTPUploadRoute {
        HTTPUploadRoute(
            pathPrefix: UploadRequest.pathPrefix, actionType: Self.actionType,
            bodyByteCountMax: bodyByteCountMax)
    }

    /// The body becomes a message, together with the action's type.
    private var bodyByteCountMax: Int {
        min(64 << 20, router.configuration.messageByteCountMax - 64)
    }

    /// Nil unless the action is an upload.
    func perform(_ action: FlightAction, _ context: FlightCallContext) async throws -> FlightResult?
    {
        guard action.type == Self.actionType,
            let target = context.metadata.first(HTTPUploadRoute.targetHeader)
        else { return nil }
        let memory = UploadMemory(context.requestMemory)
        var permitted: String?
        defer { memory.release() }
        do {
            let request = try UploadRequest(target: target, metadata: context.metadata)
            let newName = spellings.claim(Self.newName(for: request.table))
            defer { spellings.release(newName) }
            // The log gets the table's name instead of the rows.
            let logged = JSONWriter.object { $0.member("table", request.table) }
            return try await callLog.timing(logged, action: action.type, context) {
                guard !router.isWitness else {
                    throw await WitnessProxy(router: router).needsTables("a write over HTTP")
                }
                try memory.admit(bodyByteCount: action.body.readableBytes)
                try await engine.node.barrier.linearize()
                let access = TableAccess(context.identity, engine.node.database)
                let table = try writableName(of: request.table, newName: newName, access)
                permitted = table
                let errorTable = try request.errorTable.map {
                    try writableName(of: $0, newName: Self.newName(for: $0), access)
                }
                guard errorTable?.lowercased() != table.lowercased() else {
                    throw FlightError(.invalidArgument, "error_table must differ from the table")
                }
                return FlightResult(
                    body: try await upload(
                        request, action.body, to: (table, errorTable), by: context.identity, memory
                    ).run())
            }
        } catch {
            if let permitted, let reason = Self.lastingCause(of: memory.refusal ?? error) {
                refusals.note(permitted, rowCount: nil, reason: reason)
            }
            if let refusal = memory.refusal ?? error as? UploadRefusal {
                context.addResponseTrailer(HTTPUploadRoute.statusTrailer, "\(refusal.status)")
                throw refusal.error
            }
            // Senders repeat a request after the status 429, which would be that of this error.
            if FlightError(answering: error).reason == .outOfMemory {
                context.addResponseTrailer(HTTPUploadRoute.statusTrailer, "413")
            }
            guard let flaw = error as? FileError else { throw error }
            throw FlightError(.invalidArgument, flaw.message)
        }
    }

    /// Nil for an error after which senders repeat the request.
    private static func lastingCause(of error: any Error) -> String? {
        if let flaw = error as? FileError { return flaw.message }
        if let refusal = error as? UploadRefusal {
            return refusal.status < 429 ? refusal.error.message : nil
        }
        let failure = FlightError(answering: error)
        return Upload.refusalCodes.contains(failure.code) || failure.reason == .outOfMemory
            ? failure.message : nil
    }

    /// The stored name of a table that the caller may write.
    private func writableName(of text: String, newName: String, _ access: TableAccess) throws
        -> String
    {
        let permitted: String =
            access.allows(.writer, table: newName) ? newName : Self.newName(for: text)
        let table = try storedName(of: text, access) ?? permitted
        guard !StagingTable.isName(table) else { throw TableAccess.denial(ofStagingTable: table) }
        try access.require(.writer, table: table, writtenAs: text, for: "a write")
        guard table.lowercased() != TableAccess.idempotencyTable else {
            throw FlightError(
                .permissionDenied,
                "the name \(JSONValue.quoted(table)) is reserved for idempotency keys; choose another"
            )
        }
        return table
    }

    private func upload(
        _ request: UploadRequest, _ sent: ByteBuffer,
        to target: (table: String, errorTable: String?),
        by caller: FlightIdentity?, _ memory: UploadMemory
    ) async throws -> Upload {
        let (table, errorTable) = target
        let resources = ReadingResources(executor: ParsingThreads.shared) { memory.reserve($0) }
        return try await resources.run {
            guard
                let body = try ImportBody(
                    ArrowBuffer(sent), coding: request.coding(), detectsCompression: !request.isRaw,
                    byteCountMax: bodyByteCountMax)
            else {
                throw UploadRefusal.tooLarge(
                    "the decompressed body exceeds \(byteText(bodyByteCountMax))")
            }
            let key = try request.idempotencyKey().map {
                IdempotencyKey(
                    $0, caller: caller?.name, table: table, parameters: request.parameters,
                    body: body)
            }
            return Upload(
                request: request, caller: caller, table: table, errorTable: errorTable, body: body,
                key: key,
                resources: resources,
                memory: memory, engine: engine, widener: widener, refusals: refusals)
        }
    }

    /// Finds a table as `marble import` does.
    private func storedName(of text: String, _ access: TableAccess) throws -> String? {
        let catalog = engine.node.database.catalog
        if catalog.hasTable(named: text), access.allows(.reader, table: text) { return text }
        let name = SQLTableName(text)
        let matches = name.matches(among: catalog.names { _ in true }).filter {
            access.allows(.reader, table: $0)
        }
        guard matches.count <= 1 else {
            let list = matches.map { JSONValue.quoted($0) }.joined(separator: " and ")
            throw FlightError(
                .invalidArgument,
                "the name matches the tables \(list); specify one of them in its exact case")
        }
        return matches.first
    }

    private static func newName(for text: String) -> String {
        let name = SQLTableName(text)
        return text.contains("\"") ? name.stored : name.storedIfNew
    }
}
