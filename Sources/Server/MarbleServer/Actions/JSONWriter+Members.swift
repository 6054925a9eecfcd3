internal import Foundation
internal import MarbleJSON
internal import NIOCore

extension JSONWriter {
    mutating func object(_ name: String, _ members: (inout JSONWriter) -> Void) {
        key(name)
        object(members)
    }

    /// An array with one object for each item.
    mutating func objects<Item>(
        _ name: String, _ items: [Item], _ members: (inout JSONWriter, Item) -> Void
    ) {
        key(name)
        array(items) { writer, item in writer.object { members(&$0, item) } }
    }

    /// An array of strings, or null.
    mutating func member(_ name: String, strings: [String]?) {
        member(name, strings.map { .array($0.map(JSONValue.string)) } ?? JSONValue.null)
    }

    mutating func member(_ name: String, orNull number: UInt64?) {
        if let number { member(name, number) } else { member(name, JSONValue.null) }
    }

    mutating func member(_ name: String, base64 bytes: ByteBuffer) {
        member(name, Data(bytes.readableBytesView).base64EncodedString())
    }
}
