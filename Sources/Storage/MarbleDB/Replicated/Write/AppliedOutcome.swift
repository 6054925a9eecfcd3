import MarbleRaft
import NIOCore

/// The outcome of an applied entry, as it is remembered by sessions and handed to the proposer.
///
/// Bytes, little-endian: 0 = applied or 1 = refused, the error's code, the message's byte count
/// (16 bits), the row count or the number of a refusal's reason (32 bits), index, term (64 bits each),
/// the message.
struct AppliedOutcome: Sendable, Equatable {
    static let fixedByteCount = 24
    static let messageByteCountMax = 512

    /// The reasons that an outcome can store, numbered from 1; 0 is none. The numbers are part of the format: only append.
    private static let storedReasons: [ErrorReason] = [
        .conflict, .tableNotFound, .tableExists, .tableAltered, .schemaMismatch, .duplicateKey,
        .noPrimaryKey, .sequenceTooOld, .pinNotFound, .shardUnavailable, .objectNotFound,
        .objectExists, .objectInUse, .positionMismatch, .tableDamaged, .sessionRace,
    ]
    /// Part of the format: in outcomes stored by releases without reasons, only this prefix marks a conflict.
    static let conflictPrefix = "not written, because table "

    struct Failure: Sendable, Equatable {
        var code: DatabaseError.Code
        var reason: ErrorReason?
        var message: String
    }

    var index: RaftIndex
    var term: RaftTerm
    var rowCount: Int
    var failure: Failure?

    var outcome: WriteOutcome {
        if let failure {
            return .failed(DatabaseError(failure.code, failure.message, reason: failure.reason))
        }
        return .done(WriteReceipt(index: index, term: term, rowCount: rowCount))
    }

    init(index: RaftIndex, term: RaftTerm, rowCount: Int) {
        self.index = index
        self.term = term
        self.rowCount = rowCount
    }

    init(index: RaftIndex, term: RaftTerm, error: DatabaseError) {
        self.init(index: index, term: term, rowCount: 0)
        failure = Failure(
            code: error.code, reason: Self.storedReasons.first { $0 == error.reason },
            message: Self.shortened(error.message))
    }

    /// The text, cut before a character that would take it over the limit.
    private static func shortened(_ text: String) -> String {
        guard text.utf8.count > messageByteCountMax else { return text }
        var result = ""
        for character in text {
            guard result.utf8.count + character.utf8.count <= messageByteCountMax else { break }
            result.append(character)
        }
        return result
    }

    func write(to buffer: inout ByteBuffer) {
        guard let failure else {
            return write(head: UInt64(UInt32(clamping: rowCount)) << 32, to: &buffer)
        }
        let reasonNumber: Int? = failure.reason.flatMap(Self.storedReasons.firstIndex).map {
            $0 + 1
        }
        write(
            head: 1 | UInt64(failure.code.rawValue) << 8
                | UInt64(UInt16(failure.message.utf8.count)) << 16
                | UInt64(UInt32(clamping: reasonNumber ?? rowCount)) << 32, to: &buffer)
        buffer.writeString(failure.message)
    }

    /// - Parameter head: the fields before the index.
    private func write(head: UInt64, to buffer: inout ByteBuffer) {
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: Self.fixedByteCount) { bytes in
            bytes.storeBytes(of: head.littleEndian, as: UInt64.self)
            bytes.storeBytes(of: index.littleEndian, toByteOffset: 8, as: UInt64.self)
            bytes.storeBytes(of: term.littleEndian, toByteOffset: 16, as: UInt64.self)
            return Self.fixedByteCount
        }
    }

    /// Reads an outcome, and leaves what follows it.
    init(reading buffer: inout ByteBuffer) throws(DatabaseError) {
        var malformed: DatabaseError {
            DatabaseError(.internalError, "the bytes are not a valid command outcome")
        }
        guard
            let (kind, code, messageByteCount, count, index, term) =
                buffer.readMultipleIntegers(
                    endianness: .little, as: (UInt8, UInt8, UInt16, UInt32, UInt64, UInt64).self)
        else { throw malformed }
        self.init(index: index, term: term, rowCount: kind == 0 ? Int(count) : 0)
        switch kind {
        case 0:
            guard messageByteCount == 0 && code == 0 else { throw malformed }
        case 1:
            guard let code = DatabaseError.Code(rawValue: code),
                let message = buffer.readSlice(length: Int(messageByteCount)),
                let text = String(validating: message.readableBytesView, as: UTF8.self)
            else { throw malformed }
            failure = Failure(
                code: code, reason: Self.reason(number: Int(count), code, text), message: text)
        default: throw malformed
        }
    }

    /// Nil also for a number that a later release has added.
    private static func reason(
        number: Int, _ code: DatabaseError.Code, _ message: String
    ) -> ErrorReason? {
        if storedReasons.indices.contains(number - 1) { return storedReasons[number - 1] }
        let isConflict =
            code == .failedPrecondition && message.utf8.starts(with: conflictPrefix.utf8)
        return isConflict ? .conflict : nil
    }
}
