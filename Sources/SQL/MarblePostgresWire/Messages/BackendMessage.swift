internal import MarbleArrow
internal import MarblePostgresValues
internal import NIOCore

extension ByteBuffer {
    /// Appends a message's type and length, followed by what `body` writes. Appends nothing if `body` throws.
    mutating func writeMessage(
        _ type: Unicode.Scalar, _ body: (inout ByteBuffer) throws -> Void
    ) rethrows {
        let start = writerIndex
        writeMultipleIntegers(UInt8(ascii: type), UInt32(0))
        do { try body(&self) } catch {
            moveWriterIndex(to: start)
            throw error
        }
        setInteger(UInt32(writerIndex - start - 1), at: start + 1)
    }

    /// Appends a message without content.
    mutating func writeMessage(_ type: Unicode.Scalar) { writeMessage(type) { _ in } }

    /// Appends a terminated string. A null character would end it early, so it is replaced.
    mutating func writeTerminated(_ text: String) {
        guard text.utf8.contains(0) else {
            writeNullTerminatedString(text)
            return
        }
        writeBytes(text.utf8.map { $0 == 0 ? UInt8(ascii: "?") : $0 } + [0])
    }

    /// Appends an `ErrorResponse` or a `NoticeResponse`.
    mutating func write(_ error: WireError, as severity: Severity) {
        let fields: [(Unicode.Scalar, String?)] = [
            ("S", severity.rawValue), ("V", severity.rawValue), ("C", error.state.rawValue),
            ("M", error.message), ("W", error.context), ("R", error.routine),
        ]
        writeMessage(severity == .error || severity == .fatal ? "E" : "N") { body in
            for case (let code, let text?) in fields {
                body.writeInteger(UInt8(ascii: code))
                body.writeTerminated(text)
            }
            body.writeInteger(UInt8(0))
        }
    }
}

extension RowEncoder {
    /// Appends the `RowDescription`.
    func writeDescription(to output: inout ByteBuffer) {
        output.writeMessage("T") { body in
            body.writeInteger(Int16(columns.count))
            for column in columns {
                body.writeTerminated(column.field.name)
                body.writeMultipleIntegers(
                    UInt32(0), Int16(0), column.type.oid, column.type.size, column.type.modifier,
                    column.format.rawValue)
            }
        }
    }
}

enum Severity: String, Sendable {
    case notice = "NOTICE", warning = "WARNING", error = "ERROR", fatal = "FATAL"
}
