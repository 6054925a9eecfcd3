import MarbleArrow
import MarbleArrowNIO
import MarbleJSON
import MarbleReplication
package import NIOCore

/// Decides whether this version understands all of a command.
///
/// A replica stops at a committed command that has a flaw, because other versions may apply it. The answer depends only on the
/// bytes, so a command that is validated before it is proposed never stops a replica of the same version.
///
/// Arrow data that is malformed or exceeds a limit is not a flaw. Leaders don't decode what they have encoded from a client's
/// data, so released logs can contain it, and every release rejects it.
package enum CommandValidator {
    /// What this version doesn't understand of an entry of the root's log; nil if it understands everything.
    ///
    /// - Parameter attachments: the shard entries that it links to.
    package static func flaw(of payload: ByteBuffer, attachments: [ByteBuffer] = []) -> String? {
        flaw { try check(CommandDecoder.decode(payload, attachments: attachments)) }
    }

    /// The same for an entry of a shard's log.
    package static func flaw(ofPiece payload: ByteBuffer) -> String? {
        flaw { try check(CommandDecoder.piece(payload)) }
    }

    /// The same for a write with the links to its pieces.
    package static func flaw(ofRecord payload: ByteBuffer) -> String? {
        guard let command = RaftLinks.split(payload)?.command,
            let prefix = try? CommandDecoder.prefix(of: ArrowBuffer(command)), prefix.hasPieces
        else { return "the command is not a write with links to its pieces" }
        return isBare(record: prefix) ? nil : flaw(of: command)
    }

    /// Whether a record has only its prefix and summary, and a known layout. The root's leader validates every record, and
    /// need not decode these.
    private static func isBare(record prefix: borrowing CommandDecoder.Prefix) -> Bool {
        guard prefix.part == nil, prefix.columns == nil, prefix.text.isEmpty, prefix.body.isEmpty
        else { return false }
        return prefix.header.count == BatchPieces.Summary.placeholder.readableBytes
            && BatchLayout(rawValue: prefix.layout & ~CommandFormat.piecesFlag) != nil
    }

    private static func flaw(foundBy check: () throws -> Void) -> String? {
        do {
            try check()
            return nil
        } catch let error as DatabaseError {
            return (error.cause as? ArrowError).map(isUnknown) == false ? nil : error.message
        } catch {
            return (error as? JSONError)?.message ?? "\(error)"
        }
    }

    private static func isUnknown(_ error: ArrowError) -> Bool {
        error.code == .unsupportedType || error.code == .unsupportedFeature
    }

    private static func check(_ command: Command) throws {
        switch command {
        case .write, .transaction: for write in command.writes { try check(write) }
        case .createTable(let command): try check(command)
        case .alterTable(let command), .addColumns(let command):
            try message(ArrowBuffer(command.schemaMessage))
        case .redefineTable(let command), .changeColumns(let command):
            try message(ArrowBuffer(command.schemaMessage))
        case .partitionTable(let command): try message(ArrowBuffer(command.schemaMessage))
        case .setOptions(_, let change), .prepareUnique(_, let change):
            try check(options: change.set)
        case .dropTable, .pin, .unpin, .expireChanges, .compactTable, .compactUnkeyedTable,
            .truncateTable, .publishTable, .setLayout, .setMemtableScale, .adoptShards, .expireRows,
            .rewriteRuns, .sealTable, .advanceWatermark, .changeObject, .prepareCommit,
            .holdChanges:
            break
        }
    }

    private static func check(_ write: WriteCommand) throws {
        guard let pieces = write.pieces else {
            try message(write.header)
            return
        }
        // A shorter one is a placeholder, or a link to an entry that is no command in any version.
        for piece in pieces where piece.readableBytes >= CommandFormat.prefixByteCount {
            try check(CommandDecoder.piece(piece))
        }
    }

    private static func check(_ command: CreateTableCommand) throws {
        guard case .schema(let schema)? = try message(ArrowBuffer(command.schemaMessage)),
            command.hasOptions
        else { return }
        let options: [TableOptions.Name: String] = TableOptions.texts(in: schema.metadata)
            .filter {
                $0.key.isOfWatermark
                    ? command.hasWatermark : command.hasConstraints || !$0.key.isSQLObject
            }
        try check(options: options)
        if options[.sqlTypes]?.lowercased() == "true" {
            try TypeDeclarations.check(schema.withoutDictionaries, table: command.name)
        }
    }

    /// Checks only the syntax. Whether a value fits its table is an ordinary outcome.
    private static func check(options: [TableOptions.Name: String]) throws {
        _ = try TableConstraints(unchecked: options)
        for name in TableOptions.Name.allCases {
            guard let text = options[name], !name.accepts(text) else { continue }
            throw DatabaseError(
                .dataLoss,
                "the command's option \(name.rawValue) has the unknown value \(TableConstraints.shown(text))"
            )
        }
    }

    /// Nil for a message that every version rejects.
    @discardableResult
    private static func message(_ header: ArrowBuffer) throws(DatabaseError) -> ArrowMessage? {
        do throws(ArrowError) { return try ArrowIPC.decodeMessage(header: header) } catch {
            guard isUnknown(error) else { return nil }
            throw DatabaseError(
                .dataLoss, "the command's Arrow data can't be decoded: \(error.message)")
        }
    }
}
