internal import Foundation
internal import MarbleArrow

/// Why a file can't be imported or exported. The message names the place and the remedy.
package struct FileError: Error, Equatable {
    package let message: String

    package init(_ message: String) { self.message = message }

    /// The failure of the last system call.
    static func system(_ action: String) -> FileError {
        FileError("\(action): \(String(cString: strerror(errno)))")
    }
}

/// A defect at a byte offset of a file's decoded text. `TextFile` translates the offset into a line number.
struct TextFlaw: Error {
    var offset: Int
    var message: String
}

/// A value that a column's type can't hold exactly.
struct ValueFlaw: Error {
    /// A way to accept the value that only `--csv` offers.
    enum CSVRemedy {
        case null(String)
        case integer
    }

    /// The rest of a sentence that begins with the column: `has 2.5, which is not a valid int64; …`.
    var message: String
    var csvRemedy: CSVRemedy?
}

typealias Bytes = UnsafeRawBufferPointer

extension UnsafeRawBufferPointer {
    @inline(__always)
    func part(_ range: Range<Int>) -> Bytes { Bytes(rebasing: self[range]) }

    /// Without leading and trailing spaces and tabs.
    @inline(__always)
    var withoutBlanks: Bytes {
        var (start, end) = (0, count)
        while start < end, self[start] == 0x20 || self[start] == 0x09 { start &+= 1 }
        while start < end, self[end &- 1] == 0x20 || self[end &- 1] == 0x09 { end &-= 1 }
        return part(start..<end)
    }

    /// Whether the bytes are a word of lower-case ASCII letters, in any case.
    @inline(__always)
    func spells(_ word: StaticString) -> Bool {
        count == word.utf8CodeUnitCount
            && indices.allSatisfy { self[$0] | 0x20 == word.utf8Start[$0] }
    }

    var string: String { String(decoding: self, as: UTF8.self) }

    /// A value for a message: shortened, and quoted unless it is a single word or number.
    var shown: String {
        let text = part(0..<Swift.min(count, 60)).string + (count > 60 ? "…" : "")
        let isWord = !isEmpty && allSatisfy { $0.isDigit || $0.isLetter || "+-.".utf8.contains($0) }
        return isWord ? text : text.quoted
    }
}

extension String {
    /// In double quotes, with control characters escaped.
    var quoted: String { JSONText.quoted(self) }

    /// As a string in `--csv`.
    var optionLiteral: String { "'\(replacing("'", with: "''"))'" }

    func withBytes<Result>(_ body: (Bytes) throws -> Result) rethrows -> Result {
        var text = self
        return try text.withUTF8 { try body(Bytes($0)) }
    }
}

extension Int {
    /// `1 line`, `2 lines`.
    func counting(_ noun: String) -> String { "\(self) \(noun)\(self == 1 ? "" : "s")" }
}
