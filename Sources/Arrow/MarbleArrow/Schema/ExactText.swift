/// Text that is the same only if its UTF-8 bytes are: so names of columns, fields and sessions are compared.
///
/// To `String` an "é" of one character and one of two, the accent apart, are equal. To Arrow, and to the
/// tools that send it, they are two names, and a schema may have both.
package struct ExactText: Sendable, Hashable {
    package let text: String

    fileprivate init(_ text: String) {
        self.text = text
    }

    package static func == (left: ExactText, right: ExactText) -> Bool {
        // Strings compare quickly, but also equate some texts whose bytes differ. Those aren't ASCII.
        guard left.text.utf8.count == right.text.utf8.count, left.text == right.text else {
            return false
        }
        var text = left.text
        return text.withUTF8 { UTF8Check.isASCII(UnsafeRawBufferPointer($0)) }
            || left.text.utf8.elementsEqual(right.text.utf8)
    }

    /// Of the bytes as well: else names that look the same would all have one hash.
    package func hash(into hasher: inout Hasher) {
        var text = text
        text.withUTF8 { hasher.combine(bytes: UnsafeRawBufferPointer($0)) }
        hasher.combine(text.utf8.count)
    }
}

extension String {
    /// The text, to be compared by its bytes.
    package var exact: ExactText {
        ExactText(self)
    }
}
