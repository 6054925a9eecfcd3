package import Foundation
package import MarbleFlight
internal import MarbleJSON

/// Checks and additions for tools that write access lists.
package enum AccessListText {
    /// The longest file that is read. A longer one means a wrong path.
    static let byteCountMax = 16 << 20

    /// - Throws: the error with which a node would refuse the text.
    package static func check(_ text: String) throws(FlightError) {
        _ = try AccessList(text, path: "the access list")
    }

    /// The field that limits an entry to some schemas and tables, with the blank before it; empty without grants.
    ///
    /// - Throws: the error with which a node would refuse one of the grants.
    package static func field(ofGrants grants: [String], limit: FlightRole) throws(FlightError)
        -> String
    {
        for text in grants { _ = try GrantText.grants(text, limit: limit) }
        return grants.isEmpty ? "" : " " + AccessList.grantsKey + grants.joined(separator: ",")
    }

    /// When a token expires whose line has `expires=` with this date; `nil` if the text isn't a date.
    package static func expiry(_ date: String) -> Date? {
        AccessList.date(date)
    }

    /// The bytes to append to a list's file to add lines, in the encoding and with the line ends of the
    /// file. Blocking.
    /// - Throws: `FAILED_PRECONDITION` if nodes wouldn't use the list with these lines, or if nothing can be added
    ///   to it.
    package static func addition(of lines: String, to path: String) throws(FlightError) -> [UInt8] {
        let (text, bytes) = try WatchedFile.readTextAndBytes(path, byteCountMax: byteCountMax)
        let lineEnd = text.first { $0 == "\n" || $0 == "\r\n" || $0 == "\r" } ?? "\n"
        let isOpen = text.last.map { !$0.isNewline } ?? false
        let addition =
            (isOpen ? String(lineEnd) : "")
            + lines.split(separator: "\n").map { $0 + String(lineEnd) }.joined()
        _ = try AccessList(text + addition, path: path)
        return SavedText.bytes(of: addition, behind: bytes)
    }
}
