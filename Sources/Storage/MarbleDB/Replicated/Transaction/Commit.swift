import MarbleArrow
import MarbleArrowNIO
package import NIOCore

/// What a statement or transaction asks the leader to apply atomically, provided that its reads are still current.
package struct Commit: Sendable {
    /// Gives a filled staging table its final name.
    package struct Publication: Sendable {
        package var stagingTable: String
        package var name: String
        /// Whether a table with that name is replaced. Otherwise the commit fails if one exists.
        package var isReplacing: Bool

        package init(stagingTable: String, name: String, isReplacing: Bool) {
            self.stagingTable = stagingTable
            self.name = name
            self.isReplacing = isReplacing
        }
    }

    /// Includes the definition of every table that is written or emptied.
    package var reads: ReadSet
    /// Tables whose rows are all removed before the writes are applied.
    package var emptiedTables: [String] = []
    package var writes: [TableWrite]
    /// A commit with a publication has no other changes.
    package var publication: Publication?
    /// Neither has a commit that changes a catalog object.
    package var objectChange: ObjectChange?
    package var positions: [PositionChange] = []
    /// They follow `writes`, and concern other tables.
    package var parked: [ParkedWrite] = []
    /// The changes that are too large for `writes`, once they are in staging tables.
    package internal(set) var staged: [StagedRowsReference] = []
    /// The same before that. Neither they nor the snapshot leave the node.
    package var drafts: [DraftChanges] = []
    /// What `reads` were read from; nil if they can't be checked again.
    package var snapshot: DatabaseState?
    /// The reads and writes without any draft, if all changes fit into one log entry.
    var undrafted: (reads: ReadSet, writes: [TableWrite])?

    /// The same commit in a form that needs no staging tables; nil if it has no drafts, or they are too large.
    package var withoutDrafts: Commit? {
        assert(staged.isEmpty, "the drafts are staged already")
        guard let undrafted else { return nil }
        var commit = self
        (commit.reads, commit.writes) = undrafted
        (commit.drafts, commit.undrafted) = ([], nil)
        return commit
    }

    /// Records that the rows of a draft are in staging tables, which then stand for its keys in the read set.
    package mutating func add(_ reference: StagedRowsReference, for draft: DraftChanges) {
        staged.append(reference)
        if draft.table.isKeyed { reads.tables[draft.name]?.stagedKeys = reference.stagingIDs }
    }

    var header: CommitHeader { CommitHeader(staged: staged, positions: positions) }

    package init(reads: ReadSet, writes: [TableWrite] = [], publication: Publication? = nil) {
        self.reads = reads
        self.reads.set(deletesOf: writes)
        self.writes = writes
        self.publication = publication
    }

    /// Whether it changes nothing.
    package var isEmpty: Bool {
        writes.isEmpty && emptiedTables.isEmpty && publication == nil && objectChange == nil
            && header.isEmpty && drafts.isEmpty && parked.isEmpty
    }
}

/// The bytes in which a node sends a commit to the leader (`docs/formats/commits.md`).
extension Commit {
    private static let version: UInt64 = 1
    /// With the fields of `RaftFeatures.largeCommits`.
    private static let stagedVersion: UInt64 = 2
    /// Also with parked writes.
    private static let parkedVersion: UInt64 = 3

    package func encoded() throws(DatabaseError) -> ByteBuffer {
        var writer = Writer()
        let isStaged: Bool =
            !header.isEmpty || !parked.isEmpty || reads.tables.values.contains(where: \.isStaged)
        writer.number(
            !parked.isEmpty ? Self.parkedVersion : isStaged ? Self.stagedVersion : Self.version)
        writer.number(reads.index)
        writer.count(reads.tables.count)
        for (name, table) in reads.sortedTables {
            writer.text(name)
            writer.number(table.id)
            writer.flag(table.isWhole)
            writer.count(table.conditions.count)
            for condition in table.conditions {
                writer.text(condition.text)
                writer.count(condition.parameters.count)
                for parameter in condition.parameters { writer.parameter(parameter) }
            }
            writer.flag(!table.keys.isEmpty)
            if !table.keys.isEmpty { try writer.rows(table.joinedKeys()) }
            guard isStaged else { continue }
            // No expiry is the log's first entry, so its index differs from a flag.
            writer.number(table.usesRanks ? max(table.rankIndex, 1) : 0)
            writer.flag(table.stagedKeys != nil)
            if let ids = table.stagedKeys { writer.numbers(ids) }
        }
        if isStaged { writer.bytes(header.encoded) }
        if !parked.isEmpty {
            writer.count(parked.count)
            for write in parked { writer.numbers(write.numbers) }
        }
        writer.count(emptiedTables.count)
        for name in emptiedTables { writer.text(name) }
        writer.count(writes.count)
        for write in writes {
            writer.text(write.table)
            writer.text(write.operation.rawValue)
            try writer.rows(write.rows)
        }
        writer.flag(publication != nil)
        if let publication {
            writer.text(publication.stagingTable)
            writer.text(publication.name)
            writer.flag(publication.isReplacing)
            if let settings = reads.settings[publication.name] { writer.settings(settings) }
        }
        if let objectChange { writer.bytes(CommandEncoder.changeObject(objectChange)) }
        return writer.buffer
    }

    /// Throws `invalidArgument` for bytes that aren't a commit.
    package init(decoding bytes: ByteBuffer) throws(DatabaseError) {
        var reader = Reader(buffer: bytes)
        let version: UInt64 = try reader.number()
        let isStaged: Bool = version == Self.stagedVersion || version == Self.parkedVersion
        guard version == Self.version || isStaged else {
            throw DatabaseError(.unimplemented, "the commit has an unknown format version")
        }
        self.init(reads: ReadSet(index: try reader.number()))
        // Every element takes at least eight bytes, so a false count ends with the input.
        for _ in 0..<(try reader.number()) {
            let name = try reader.text()
            var table = ReadSet.TableReads(id: try reader.number(), isWhole: try reader.flag())
            for _ in 0..<(try reader.number()) {
                var condition = ReadSet.Condition(text: try reader.text(), parameters: [])
                for _ in 0..<(try reader.number()) {
                    condition.parameters.append(try reader.parameter())
                }
                table.add(condition)
            }
            if try reader.flag() { table.add(keys: try reader.rows()) }
            if isStaged {
                let ranks = try reader.number()
                table.usesRanks = ranks > 0
                if ranks > 1 { table.rankIndex = ranks }
                if try reader.flag() { table.stagedKeys = try reader.numbers() }
            }
            reads.tables[name] = table
        }
        if isStaged {
            let header: CommitHeader = try CommitHeader(decoding: reader.bytes())
            (staged, positions) = (header.staged, header.positions)
        }
        for _ in 0..<(version == Self.parkedVersion ? try reader.number() : 0) {
            guard let write = ParkedWrite(numbers: try reader.numbers()) else {
                throw Reader.malformed
            }
            parked.append(write)
        }
        for _ in 0..<(try reader.number()) { emptiedTables.append(try reader.text()) }
        for _ in 0..<(try reader.number()) {
            let table = try reader.text()
            guard let operation = RowOperation(rawValue: try reader.text()) else {
                throw Reader.malformed
            }
            writes.append(TableWrite(table: table, operation: operation, rows: try reader.rows()))
        }
        reads.set(deletesOf: writes)
        if try reader.flag() {
            guard isEmpty else { throw Reader.malformed }
            let publication = Publication(
                stagingTable: try reader.text(), name: try reader.text(),
                isReplacing: try reader.flag())
            self.publication = publication
            if reader.buffer.readableBytes > 0 {
                reads.settings[publication.name] = try reader.settings()
            }
        }
        if reader.buffer.readableBytes > 0 {
            guard isEmpty,
                case .changeObject(let change, _, _)? = try? CommandDecoder.decode(reader.bytes())
            else { throw Reader.malformed }
            objectChange = change
        }
        guard reader.buffer.readableBytes == 0 else { throw Reader.malformed }
    }

    struct Writer {
        var buffer = ByteBuffer()

        mutating func number(_ value: UInt64) { buffer.writeInteger(value, endianness: .little) }
        mutating func count(_ value: Int) { number(UInt64(value)) }
        mutating func flag(_ value: Bool) { number(value ? 1 : 0) }
        mutating func text(_ value: String) { bytes(ByteBuffer(string: value)) }

        mutating func numbers(_ values: [UInt64]) {
            count(values.count)
            for value in values { number(value) }
        }

        mutating func bytes(_ value: ByteBuffer) {
            count(value.readableBytes)
            buffer.writeImmutableBuffer(value)
            buffer.writeRepeatingByte(0, count: CommandFormat.padding(after: value.readableBytes))
        }

        mutating func rows(_ batch: ArrowRecordBatch) throws(DatabaseError) {
            do throws(ArrowError) { bytes(try batch.stream()) } catch {
                throw DatabaseError(error, in: "the rows of a commit")
            }
        }

        mutating func settings(_ settings: ReadSet.Settings) {
            count(settings.options.count)
            for (name, value) in settings.options.sorted(by: { $0.key.rawValue < $1.key.rawValue })
            {
                text(name.rawValue)
                text(value)
            }
            flag(settings.partitionBy != nil)
            guard let columns = settings.partitionBy else { return }
            count(columns.count)
            for column in columns { text(column) }
        }

        mutating func parameter(_ parameter: ScanParameter) {
            switch parameter {
            case .null: number(0)
            case .bool(let value): number(value ? 2 : 1)
            case .number(let digits):
                number(3)
                text(digits)
            case .text(let value):
                number(4)
                text(value)
            }
        }
    }

    struct Reader {
        static let malformed = DatabaseError(.invalidArgument, "the commit is malformed")

        var buffer: ByteBuffer

        mutating func number() throws(DatabaseError) -> UInt64 {
            guard let value = buffer.readInteger(endianness: .little, as: UInt64.self) else {
                throw Self.malformed
            }
            return value
        }

        mutating func numbers() throws(DatabaseError) -> [UInt64] {
            var values: [UInt64] = []
            for _ in 0..<(try number()) { values.append(try number()) }
            return values
        }

        mutating func flag() throws(DatabaseError) -> Bool {
            let value = try number()
            guard value <= 1 else { throw Self.malformed }
            return value == 1
        }

        mutating func bytes() throws(DatabaseError) -> ByteBuffer {
            guard let length = Int(exactly: try number()),
                let value = buffer.readSlice(length: length),
                buffer.readSlice(length: CommandFormat.padding(after: length)) != nil
            else { throw Self.malformed }
            return value
        }

        mutating func text() throws(DatabaseError) -> String {
            guard let value = String(validating: try bytes().readableBytesView, as: UTF8.self)
            else { throw Self.malformed }
            return value
        }

        mutating func rows() throws(DatabaseError) -> ArrowRecordBatch {
            let stream = try bytes()
            do throws(ArrowError) { return try ArrowRecordBatch(stream: stream) } catch {
                throw DatabaseError(error, in: "the rows of a commit")
            }
        }

        mutating func settings() throws(DatabaseError) -> ReadSet.Settings {
            var settings = ReadSet.Settings()
            for _ in 0..<(try number()) {
                guard let name = TableOptions.Name(rawValue: try text()) else {
                    throw Self.malformed
                }
                settings.options[name] = try text()
            }
            guard try flag() else { return settings }
            var columns: [String] = []
            for _ in 0..<(try number()) { columns.append(try text()) }
            settings.partitionBy = columns
            return settings
        }

        mutating func parameter() throws(DatabaseError) -> ScanParameter {
            switch try number() {
            case 0: return .null
            case 1: return .bool(false)
            case 2: return .bool(true)
            case 3: return .number(try text())
            case 4: return .text(try text())
            default: throw Self.malformed
            }
        }
    }
}
