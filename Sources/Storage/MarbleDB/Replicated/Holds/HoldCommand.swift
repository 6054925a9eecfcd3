import MarbleArrow
package import MarbleRaft
import NIOCore

/// Creates, changes or removes the hold of a sink. Each step that a client can request is idempotent.
package struct HoldCommand: Sendable {
    package enum Step: Sendable {
        /// An existing hold keeps its ID.
        case create(id: String, table: String)
        case advance(id: String, delivered: RaftIndex, offered: RaftIndex)
        case remove
        /// Sets `ChangeHold.appends`.
        case declare(id: String, appends: Bool)
        /// The leader stops the sink before rows expire that its view hasn't seen.
        case overtake(id: String)
        /// The leader records how the expiry of a table reaches the sink's view.
        case noteExpiry(id: String, table: String, ExpiryPhase)
    }

    /// The numbers are part of the log's format.
    package enum ExpiryPhase: UInt8, Sendable, CaseIterable {
        /// The expiry is about to be proposed.
        case open = 0
        /// It has shared no refresh with writes that it could hide, or has not been proposed.
        case isolated = 1
        /// It may have shared a refresh with such writes.
        case netted = 2
    }

    package let name: String
    package let step: Step

    package init(name: String, _ step: Step) { (self.name, self.step) = (name, step) }

    /// Throws if the command is invalid in any state.
    func check() throws(DatabaseError) {
        var texts = [("name", name.isEmpty ? name : ChangeHold.grantName(of: name))]
        switch step {
        case .create(let id, let table), .noteExpiry(let id, let table, _):
            texts += [("id", id), ("table", table)]
        case .advance(let id, _, _), .declare(let id, _), .overtake(let id):
            texts.append(("id", id))
        case .remove: break
        }
        for (key, text) in texts {
            guard let flaw = TableDefinition.flaw(ofName: text) else { continue }
            throw DatabaseError(.invalidArgument, "the sink's \(key) is invalid: \(flaw)")
        }
        guard !ChangeHold.grantName(of: name).caseFolded.starts(with: "marble.".utf8) else {
            throw DatabaseError(
                .invalidArgument,
                "sink \"\(name)\" has a reserved name; choose one that doesn't begin with marble")
        }
    }

    /// The error for a sink whose destination was written under another hold, or in another history.
    package var mismatch: DatabaseError {
        DatabaseError(
            .failedPrecondition,
            "the destination of sink \"\(name)\" doesn't match this database, because MarbleDB was restored or the sink was removed; run the sink with --recopy"
        )
    }

    // MARK: The log

    var body: ByteBuffer {
        var body = ByteBuffer()
        body.writeText(name)
        switch step {
        case .create(let id, let table):
            body.writeInteger(UInt8(0))
            body.writeText(id)
            body.writeText(table)
        case .advance(let id, let delivered, let offered):
            body.writeInteger(UInt8(1))
            body.writeText(id)
            body.writeMultipleIntegers(delivered, offered, endianness: .little)
        case .remove: body.writeInteger(UInt8(2))
        case .declare(let id, let appends):
            body.writeInteger(UInt8(3))
            body.writeText(id)
            body.writeInteger(UInt8(appends ? 1 : 0))
        case .overtake(let id):
            body.writeInteger(UInt8(4))
            body.writeText(id)
        case .noteExpiry(let id, let table, let phase):
            body.writeInteger(UInt8(5))
            body.writeText(id)
            body.writeText(table)
            body.writeInteger(phase.rawValue)
        }
        return body
    }

    /// Nil if the body is malformed, or has an unknown step.
    init?(body: ByteBuffer) {
        var body = body
        func text() -> String? {
            body.readLengthPrefixedSlice(endianness: .little, as: UInt16.self).flatMap {
                String(validating: $0.readableBytesView, as: UTF8.self)
            }
        }
        guard let name = text() else { return nil }
        switch body.readInteger(as: UInt8.self) {
        case 0:
            guard let id = text(), let table = text() else { return nil }
            step = .create(id: id, table: table)
        case 1:
            guard let id = text(),
                let (delivered, offered) = body.readMultipleIntegers(
                    endianness: .little, as: (UInt64, UInt64).self)
            else { return nil }
            step = .advance(id: id, delivered: delivered, offered: offered)
        case 2: step = .remove
        case 3:
            guard let id = text(), let flag = body.readInteger(as: UInt8.self), flag <= 1 else {
                return nil
            }
            step = .declare(id: id, appends: flag == 1)
        case 4:
            guard let id = text() else { return nil }
            step = .overtake(id: id)
        case 5:
            guard let id = text(), let table = text(),
                let phase = body.readInteger(as: UInt8.self).flatMap(ExpiryPhase.init(rawValue:))
            else { return nil }
            step = .noteExpiry(id: id, table: table, phase)
        default: return nil
        }
        guard body.readableBytes == 0 else { return nil }
        self.name = name
    }
}
