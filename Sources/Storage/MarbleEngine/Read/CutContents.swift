internal import MarbleDB
internal import MarbleJSON
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// What a node has of a cut.
struct CutContents: Sendable, Equatable {
    var index: RaftIndex
    /// Partitioned tables, by their own names.
    var tables: [String: ShardHolding] = [:]
    /// What the node holds of every other partitioned table; nil if `tables` lists all.
    var others: ShardCoverage?

    /// The distinct coverages of its tables.
    var coverages: Set<ShardCoverage> {
        Set(tables.values.map(\.coverage) + (others.map { [$0] } ?? []))
    }

    /// The shards of a map whose rows the node holds entirely, in all tables.
    func held(inMapOf count: Int) -> ShardSet {
        coverages.reduce(.all(count)) {
            $0.subtracting($1.missing.converted(from: $1.shardCount, to: count))
        }
    }

    /// Adds the sizes in another description of the same state.
    mutating func merge(_ more: CutContents) {
        tables.merge(more.tables) { known, _ in known }
        if more.others == nil { others = nil }
    }
}

extension CutContents {
    /// - Parameter described: the tables to list besides those with an unusual coverage; nil for all.
    init(_ state: DatabaseState, described: [String]?, includesStoredSizes: Bool = false) {
        func rank(_ entry: (key: ShardCoverage, value: Int)) -> (Int, Int, UInt64) {
            (entry.value, entry.key.shardCount, entry.key.held.rawValue)
        }
        let coverages: [ShardCoverage: Int] = state.coverages
        let commonest: ShardCoverage? = coverages.max(by: { rank($0) < rank($1) })?.key
        guard let described, let usual = commonest else {
            // A failed table stays undescribed, so that counting its rows takes a scan, which reports the failure.
            let holdings = state.holdings(of: nil, includesStoredSizes: includesStoredSizes)
            let isComplete: Bool = holdings.count == coverages.values.reduce(0, +)
            self.init(index: state.index, tables: holdings, others: isComplete ? nil : commonest)
            return
        }
        let names: [String] = described + state.tables(differingFrom: usual)
        self.init(index: state.index, tables: state.byOwnNames.holdings(of: names), others: usual)
    }

    /// The answer can have an object for each shard of each table, so it is written without the tree that `JSONEncoder` builds.
    var answer: ByteBuffer {
        func write(_ size: ShardHolding.Size?, to writer: inout JSONWriter) {
            guard let size else { return writer.null() }
            writer.object {
                $0.member("byteCount", size.byteCount)
                $0.member("rowCount", size.rowCount)
                if let stored = size.storedByteCount { $0.member("storedByteCount", stored) }
            }
        }
        return JSONWriter.object { writer in
            writer.member("index", index)
            if let others {
                writer.key("others")
                writer.array(Array(0..<others.shardCount)) { $0.value(others.held[$1]) }
            }
            writer.key("tables")
            writer.object { writer in
                for (name, holding) in tables.sorted(by: { $0.key < $1.key }) {
                    writer.key(name)
                    writer.object { writer in
                        writer.key("sizes")
                        writer.array(holding.sizes) { write($1, to: &$0) }
                        writer.member("tableID", holding.tableID)
                    }
                }
            }
        }
    }

    /// Throws unless the answer is well-formed.
    init(answer: ByteBuffer) throws(EngineError) {
        struct Message: Decodable {
            var index: RaftIndex
            var tables: [String: ShardHolding]
            var others: [Bool]?
        }
        let message: Message = try answer.cutMessage()
        guard message.tables.values.allSatisfy(\.isWellFormed),
            (1...ShardPool.countMax).contains(message.others?.count ?? 1)
        else { throw .malformedCutMessage }
        self.init(
            index: message.index, tables: message.tables,
            others: message.others.map { held in ShardCoverage(shardCount: held.count) { held[$0] }
            })
    }
}
