import MarbleArrow
import NIOCore
import Testing

@testable import MarbleDB

@Suite struct DefinitionMemoryTests {
    private let node: LoggedDatabase = LoggedDatabase()
    /// It has room for two tables of `schema(40)`, and for one such staging table.
    private let memory: DefinitionMemory

    private var commands: CommandBuilder { node.database.commands }

    init() { memory = DefinitionMemory(node.database.catalog, byteCountMax: 48 << 10) }

    private func schema(_ count: Int, metadata: ArrowMetadata = ArrowMetadata([])) -> ByteBuffer {
        DatabaseFixtures.schemaMessage(
            ArrowSchema((0..<count).map { ArrowField("c\($0)", .int64, metadata: metadata) }))
    }

    private func creation(_ name: String, _ count: Int = 40) throws -> ByteBuffer {
        try commands.createTableCommand(name: name, schemaMessage: schema(count), primaryKey: [])
    }

    private func alteration(_ name: String, _ schema: ByteBuffer) throws -> ByteBuffer {
        try commands.redefineTableCommand(
            name: name, schemaMessage: schema, renamed: [:], defaults: nil)
    }

    private func fits(_ command: ByteBuffer) -> Bool {
        do throws(DatabaseError) {
            if let admission = try memory.admit(command) { memory.release(admission) }
            return true
        } catch {
            #expect(error.reason == .outOfMemory)
            return false
        }
    }

    @Test func `only growth is refused, also above the limit`() throws {
        for name in ["a", "b", "c"] { try node.commit(creation(name)) }
        #expect(try !fits(creation("d", 1)))
        #expect(try !fits(alteration("a", schema(41))))
        #expect(try fits(creation("a")))
        #expect(try fits(alteration("a", schema(39))))
        #expect(try fits(commands.renameTableCommand(name: "a", to: "longer")))
        #expect(try fits(commands.dropTableCommand(name: "a")))
        for name in ["a", "b"] { try node.commit(commands.dropTableCommand(name: name)) }
        #expect(try fits(creation("d")))
    }

    @Test func `commands count before they are applied`() throws {
        try node.commit(creation("a"))
        let admission: DefinitionMemory.Admission = try #require(try memory.admit(creation("b")))
        #expect(try fits(creation("b")))
        #expect(try !fits(creation("c")))
        memory.release(admission)
        #expect(try fits(creation("c")))
    }

    @Test func `a staging table has its own room until it is published`() throws {
        for name in ["a", "b"] { try node.commit(creation(name)) }
        let staged: String = StagingTable.name(node: 1, run: 1, number: 1)
        #expect(try fits(creation(staged)))
        try node.commit(creation(staged))
        #expect(try !fits(creation(StagingTable.name(node: 1, run: 1, number: 2))))
        for (name, isReplacing) in [("a", true), ("c", false)] {
            let command: ByteBuffer = try commands.publishTableCommand(
                Commit.Publication(stagingTable: staged, name: name, isReplacing: isReplacing))
            #expect(fits(command) == isReplacing)
        }
    }

    @Test func `replaced texts count`() throws {
        func commented(_ letter: String) throws -> ByteBuffer {
            let text: String = String(repeating: letter, count: 5 << 10)
            return try alteration(
                "a", schema(1, metadata: ArrowMetadata([.init(key: "comment", value: text)])))
        }
        try node.commit(creation("a", 1))
        for letter in ["x", "y"] {
            #expect(try fits(commented(letter)))
            try node.commit(commented(letter))
        }
        #expect(try !fits(commented("z")))
        #expect(try fits(alteration("a", schema(1))))
    }
}
