/// The text of a condition: errors say which of its characters they are about.
struct ConditionText: Sendable {
    let bytes: [UInt8]

    /// Throws if the text is too long.
    init(_ text: String) throws(QueryError) {
        guard text.utf8.count <= QueryLimits.textByteCountMax else {
            throw QueryError(
                "the condition has \(text.utf8.count) bytes, the limit is "
                    + "\(QueryLimits.textByteCountMax); split it into several reads")
        }
        bytes = Array(text.utf8)
    }

    /// The error about what begins at a byte.
    func error(at offset: Int, _ flaw: String) -> QueryError {
        // Bytes that continue a character are 10xxxxxx.
        let before = bytes.prefix(offset).count { $0 & 0xC0 != 0x80 }
        return QueryError(flaw, at: before + 1)
    }

    func string(_ range: Range<Int>) -> String {
        String(decoding: bytes[range], as: UTF8.self)
    }
}

extension String {
    /// The text, or its beginning, for a message.
    var shortened: String {
        unicodeScalars.count > 60 ? String(unicodeScalars.prefix(60)) + "…" : self
    }
}
