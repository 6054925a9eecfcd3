internal import MarbleEnvironment

/// The steps of a run, drawn from its seed before it starts. Each action has its own seed, so any can be removed.
///
/// A run enables a random subset of the features and actions (swarm testing), so that those few meet often.
struct WorkloadPlan {
    enum Feature: CaseIterable {
        case keys, noKeys, partitions, defaults, times, notNull, untypedColumns, checks, unique,
            indexes, retention, keptChanges, addedColumns, groupCommit, sessions, smallEntries
        /// Transactions come in pairs, and most delete the rows that are about to expire.
        case competingWorkers
        /// Most streams merge one column of a few rows.
        case narrowMerges

        case commitsInParts, positions, versions
        case materializedViews, generatedKeys, holds, watermarks
        /// Most views read one table, and are partitioned like it.
        case copartitionedViews

        /// These have draws of their own, so that seeds keep their other features and their actions.
        var concernsCommits: Bool {
            self == .commitsInParts || self == .positions || self == .versions
        }

        /// These make a run less varied.
        var needsFocus: Bool {
            [.competingWorkers, .narrowMerges, .copartitionedViews].contains(self)
        }
    }

    enum WriteKind: CaseIterable {
        case put, openStream, continueStreams, retriedPut, conditionalPut, writeTables, statement,
            contendedStatements, begin, commit
    }

    enum AlterKind: CaseIterable {
        case addColumn, dropColumn, renameColumn, setDefault, nullability, columnType, partition,
            index, unique, retention, keepChanges, addsColumns, versions, watermark
    }

    enum CatalogKind: CaseIterable {
        case recreate, truncate, compact, swap, publish, view, adoptShards, upkeep
    }

    enum ReadKind: CaseIterable { case lookup, pin, readPin, restore, subscribe, resumeFeeds }

    enum KeyKind { case draw, insert, upsert, advance, declareForeignKey }
    enum ViewKind { case create, drop, refresh, read }

    enum Kind: Equatable {
        case write(WriteKind)
        case alter(AlterKind)
        case catalog(CatalogKind)
        case read(ReadKind)
        case view(ViewKind)
        case keys(KeyKind)
        case hold
        /// Leaves time for expiry, other upkeep and the moves of shards.
        case pause
    }

    struct Action {
        /// The actions of a step run concurrently.
        var step: Int
        var kind: Kind
        var table: String
        var seed: UInt64
    }

    static let tables: [String] = ["p", "q"]
    static let views: [String] = ["l", "m", "n", "o"]

    let seed: UInt64
    let features: [Feature]
    let hasFaults: Bool
    var actions: [Action] = []

    init(seed: UInt64, stepCount: Int) {
        var random = SplitMix64(seed: ~seed)
        self.seed = seed
        hasFaults = !seed.isMultiple(of: 4)
        let focus: WorkloadFocus? = .of(seed: seed)
        var commitRandom: SplitMix64 = SplitMix64(seed: seed)
        var keyRandom: SplitMix64 = SplitMix64(seed: seed &* 3)
        var holdRandom = SplitMix64(seed: seed &* 5)
        var watermarkRandom = SplitMix64(seed: seed &* 7)
        features = Feature.allCases.filter { feature in
            if feature == .watermarks { return watermarkRandom.chance(1, in: 3) }
            if feature == .holds { return holdRandom.chance(1, in: 4) }
            if feature == .generatedKeys { return keyRandom.chance(1, in: 4) }
            if feature.concernsCommits { return commitRandom.chance(1, in: focus == nil ? 2 : 4) }
            if feature == .materializedViews {
                return commitRandom.chance(1, in: 3) || focus?.features.contains(feature) == true
            }
            let weight: UInt64 = feature == .partitions ? 3 : feature == .addedColumns ? 1 : 2
            return focus?.features.contains(feature) == true
                || !feature.needsFocus && random.chance(weight, in: focus == nil ? 4 : 8)
        }
        var kinds: [Kind] = drawKinds(&random)
        if let favored = focus?.kinds.filter(allows) {
            kinds += repeatElement(favored, count: 3 * kinds.count / favored.count).joined()
        }
        for step in 1...stepCount {
            for _ in 0..<random.pick([1, 1, 2, 3, 4, 5]) {
                actions.append(
                    Action(
                        step: step, kind: random.pick(kinds),
                        table: Self.tables[random.chance(1, in: 6) ? 1 : 0], seed: random.next()))
            }
            if random.chance(1, in: 16) {
                actions.append(
                    Action(step: step, kind: .pause, table: Self.tables[0], seed: random.next()))
            }
            if features.contains(.holds), holdRandom.chance(1, in: 2) {
                actions.append(
                    Action(step: step, kind: .hold, table: Self.tables[0], seed: holdRandom.next()))
            }
            if features.contains(.generatedKeys) {
                let kind: KeyKind = keyRandom.pick([
                    .draw, .draw, .insert, .insert, .upsert, .upsert, .upsert, .advance,
                    .declareForeignKey,
                ])
                for _ in 0..<keyRandom.pick([0, 1, 3]) {
                    actions.append(
                        Action(
                            step: step, kind: .keys(kind), table: Self.tables[0],
                            seed: keyRandom.next()))
                }
            }
            if features.contains(.materializedViews), commitRandom.chance(2, in: 3) {
                let kind: ViewKind = commitRandom.pick([
                    .create, .create, .drop, .read, .read, .refresh, .refresh, .refresh,
                ])
                actions.append(
                    Action(
                        step: step, kind: .view(kind), table: Self.tables[0],
                        seed: commitRandom.next()))
            }
        }
    }

    /// Frequent kinds are repeated.
    private func drawKinds(_ random: inout SplitMix64) -> [Kind] {
        var groups: [[Kind]] = [
            [
                .write(.openStream), .write(.openStream), .write(.continueStreams),
                .write(.continueStreams), .write(.continueStreams),
            ],
            [.write(.begin), .write(.begin), .write(.commit), .write(.commit)],
            [.write(.statement), .write(.statement), .write(.contendedStatements)],
            [.write(.conditionalPut), .write(.writeTables)],
            [.write(.retriedPut)],
            [.catalog(.upkeep)],
            [.read(.pin), .read(.readPin), .read(.restore)],
            [.read(.subscribe), .read(.resumeFeeds)],
        ].flatMap { repeatElement($0, count: random.pick([0, 1, 1, 2])) }
        groups.append(
            AlterKind.allCases.filter {
                ([.versions, .watermark].contains($0) || random.chance(1, in: 2))
                    && allows(.alter($0))
            }.map(
                Kind.alter))
        groups.append(
            CatalogKind.allCases.filter { _ in random.chance(1, in: 3) }.map(Kind.catalog))
        return [.write(.put), .write(.put), .write(.put), .read(.lookup)] + groups.joined()
    }

    private func allows(_ kind: Kind) -> Bool {
        switch kind {
        // A stream could add a column under its former name, and two columns would have one role.
        case .alter(.renameColumn): !features.contains(.addedColumns)
        case .alter(.addsColumns): features.contains(.addedColumns)
        case .alter(.unique): features.contains(.unique)
        case .alter(.versions): features.contains(.versions)
        case .alter(.watermark): features.contains(.watermarks)
        default: true
        }
    }
}
