internal import MarbleConnector

/// The value of the position that each commit of a source compares and sets (`docs/formats/sources.md`).
struct Checkpoint: Codable, Sendable {
    /// `Upstream.identity`.
    var upstream: String
    var publication: String
    var schema: String?
    /// It is stored before the slot exists, so removing the source always finds the slot.
    var slot: String
    /// The tables have exactly the transactions before it; nil until the first copy is committed.
    var lsn: LSN?
    /// It differs for each first copy, so that an abandoned one can't commit.
    var attempt: UInt32 = .random(in: .min ... .max)
    /// Set once the upstream's log was seen to end before `lsn`, which doesn't show after the log has grown again.
    var isRewound: Bool?
    /// The timeline whose history has `lsn`; nil in a checkpoint of 0.4.0.
    var timeline: Timeline?
    /// No followed table has changed between this position and `lsn`.
    var lastChange: LSN?
    /// About when PostgreSQL wrote `lsn`, since 1970; nil in a checkpoint of 0.5.0.
    var microseconds: Int64?
}

/// The positions of a source.
final class SourceState {
    let cluster: ConnectorClient
    private(set) var checkpoint: Checkpoint?
    private(set) var records: [TableRecord]
    let source: String
    private var stored: StoredPosition
    /// The consecutive parts of the records' text.
    private var pages: [StoredPosition]

    private static let pageByteCount: Int = 60 << 10

    /// The log index of the last commit.
    var index: UInt64 { stored.index }

    init(of source: String, in cluster: ConnectorClient) async throws {
        var all: [StoredPosition] = []
        repeat {
            all = try await cluster.positions(
                [ProgressNames.checkpoint(ofSource: source)]
                    + (0..<all.count + 8).map { ConnectorMap.name(ofPage: $0, of: source) }
            )
        } while all.last?.value != nil
        let pages = Array(all.dropFirst().prefix { $0.value != nil })
        var whole = all[1]
        if !pages.isEmpty { whole.value = pages.compactMap(\.value).joined() }
        (self.source, self.cluster, stored, self.pages) = (source, cluster, all[0], pages)
        (checkpoint, records) = try (all[0].decoded(), whole.decoded() ?? [])
    }

    func isCurrent() async throws -> Bool { try await cluster.position(stored.name).index == index }

    /// Another source that has a table as its target, among the sources whose positions this one may read.
    func otherOwner(of table: TableName) async throws -> String? {
        try await ConnectorMap(in: cluster).inflows.first {
            $0.source != source && $0.table == table.stored
        }?.source
    }

    /// Commits only new values. A checkpoint of nil removes the source.
    func store(_ checkpoint: Checkpoint?, records: [TableRecord]? = nil) async throws {
        let commit = SourceCommit(cluster)
        try await store(checkpoint, records: records, in: commit) {
            try await commit.finish(if: UnchangedTables([], since: 0))
        }
    }

    /// Adds new values to a commit.
    ///
    /// - Parameter finish: finishes the commit, and returns its log index if that is known.
    func store(
        _ checkpoint: Checkpoint?, records: [TableRecord]?, in commit: SourceCommit,
        finish: () async throws -> UInt64?
    ) async throws {
        let records = records?.map(notingInterruption)
        var (stored, pages) = (stored, pages)
        commit.set(&stored, to: try checkpoint.map(PositionJSON.text))
        if let records, records != self.records {
            let texts = try Self.texts(of: records)
            if texts.count > pages.count {
                pages += try await cluster.positions(
                    (pages.count..<texts.count).map { ConnectorMap.name(ofPage: $0, of: source) })
            }
            for page in pages.indices {
                let text = page < texts.count ? texts[page] : nil
                if text != pages[page].value { commit.set(&pages[page], to: text) }
            }
        }
        if let index = try await finish() {
            stored.index = index
        } else {
            stored.index = try await cluster.position(stored.name).index
        }
        (self.stored, self.pages, self.checkpoint, self.records) = (
            stored, pages, checkpoint, records ?? self.records
        )
    }

    /// Adds the position up to which a table was followed, whatever has ended that.
    private func notingInterruption(of record: TableRecord) -> TableRecord {
        var record = record
        record.interruption = nil
        guard !record.isFollowed,
            let old = records.first(where: { $0.name == record.name })
                ?? records.first(where: { $0.nextName == record.name })
        else { return record }
        record.interruption = old.interruption
        if let shape = old.shape, let lsn = checkpoint?.lsn {
            record.interruption = .init(
                oid: old.oid, shape: shape, lsn: lsn, microseconds: checkpoint?.microseconds)
        }
        return record
    }

    private static func texts(of records: [TableRecord]) throws -> [String] {
        var rest = records.isEmpty ? [] : try ArraySlice(PositionJSON.text(of: records).utf8)
        var texts: [String] = []
        while !rest.isEmpty {
            let count =
                pageByteCount
                + rest.dropFirst(pageByteCount).prefix(while: UTF8.isContinuation).count
            texts.append(String(decoding: rest.prefix(count), as: UTF8.self))
            rest = rest.dropFirst(count)
        }
        return texts
    }
}
