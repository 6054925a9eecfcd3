internal import MarblePostgresValues

/// Finds where the rows of text or CSV end. It reads each byte once, even if a row arrives in many messages.
struct CopyLineFinder {
    private enum Ending { case newline, carriageReturn, both }

    /// The number of the current line, which counts quoted line breaks too.
    var line: Int = 1
    private let isCSV: Bool
    private let quote: UInt8
    private let escape: UInt8
    /// That of the first row, which all others must have.
    private var ending: Ending?
    /// How much of the current row has been read.
    private var offset: Int = 0
    private var isQuoted: Bool = false

    init(_ options: CopyOptions) {
        isCSV = options.format == .csv
        quote = isCSV ? options.quote : CopyBytes.backslash
        escape = isCSV ? options.escape : CopyBytes.backslash
    }

    /// The size of the first row without and with its line break; nil if it is incomplete.
    mutating func firstRow(in bytes: UnsafeRawBufferPointer, isLast: Bool) throws
        -> (end: Int, next: Int)?
    {
        let breaks = (CopyBytes.newline, CopyBytes.carriageReturn)
        while true {
            offset = CopyBytes.find(breaks, or: (quote, escape), in: bytes, from: offset)
            guard offset < bytes.count else {
                return isLast ? (exchange(&offset, with: 0), bytes.count) : nil
            }
            let byte = bytes[offset]
            let following = offset + 1 < bytes.count ? bytes[offset + 1] : nil
            guard byte == CopyBytes.newline || following != nil || isLast else { return nil }
            if byte == quote {
                if isCSV { isQuoted.toggle() } else { offset += 1 }
            } else if byte == escape {
                if isQuoted, following == quote || following == escape { offset += 1 }
            } else if !isQuoted {
                let end = exchange(&offset, with: 0)
                return (end, end + (try sizeOfBreak(byte, following)))
            } else if (byte == CopyBytes.carriageReturn) == (ending == .carriageReturn) {
                line += 1
            }
            offset += 1
        }
    }

    private mutating func sizeOfBreak(_ byte: UInt8, _ following: UInt8?) throws -> Int {
        var found = byte == CopyBytes.newline ? Ending.newline : .carriageReturn
        if found != .newline, found != ending, following == CopyBytes.newline { found = .both }
        guard found == ending ?? found else {
            throw WireError(
                .badCopyFileFormat,
                "the data has different kinds of line breaks; end all lines alike, and \(isCSV ? "quote" : "escape") the line breaks in values"
            )
        }
        ending = found
        return found == .both ? 2 : 1
    }
}
