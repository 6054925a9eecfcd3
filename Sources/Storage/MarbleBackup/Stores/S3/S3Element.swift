#if Security
    import NIOCore

    /// An element of an XML response. Attributes and namespace prefixes are dropped.
    ///
    /// `FoundationXML` would add libxml2 to every installation for these few documents.
    struct S3Element: Equatable {
        var name: String
        var text = ""
        var children: [S3Element] = []

        private static let depthMax = 16

        /// The text of the first child with this name.
        subscript(name: String) -> String? { children.first { $0.name == name }?.text }

        func all(_ name: String) -> [S3Element] { children.filter { $0.name == name } }

        /// Parses a document; `nil` unless it is complete and well-formed.
        static func parse(_ body: ByteBuffer) -> S3Element? {
            var rest = [UInt8](body.readableBytesView)[...]
            var open: [S3Element] = []
            func read(through end: String) -> ArraySlice<UInt8>? {
                guard let range = rest.firstRange(of: Array(end.utf8)) else { return nil }
                defer { rest = rest[range.upperBound...] }
                return rest[..<range.lowerBound]
            }
            while let bytes = read(through: "<") {
                if !open.isEmpty {
                    guard let text = unescaped(bytes) else { return nil }
                    open[open.count - 1].text += text
                }
                if rest.starts(with: "!--".utf8) {
                    guard read(through: "-->") != nil else { return nil }
                    continue
                }
                if rest.starts(with: "![CDATA[".utf8) {
                    guard let data = read(through: "]]>"), !open.isEmpty else { return nil }
                    open[open.count - 1].text += String(decoding: data.dropFirst(8), as: UTF8.self)
                    continue
                }
                guard let tag = read(through: ">"), let first = tag.first else { return nil }
                if first == UInt8(ascii: "?") || first == UInt8(ascii: "!") { continue }
                let isEnd = first == UInt8(ascii: "/")
                let name = localName(tag.dropFirst(isEnd ? 1 : 0))
                if !isEnd {
                    guard open.count < depthMax else { return nil }
                    open.append(S3Element(name: name))
                }
                guard isEnd || tag.last == UInt8(ascii: "/") else { continue }
                guard let element = open.popLast(), element.name == name else { return nil }
                if open.isEmpty { return element }
                open[open.count - 1].children.append(element)
            }
            return nil
        }

        /// A string as XML character data.
        static func escaped(_ text: String) -> String {
            text.replacing("&", with: "&amp;").replacing("<", with: "&lt;").replacing(
                ">", with: "&gt;")
        }

        private static func localName(_ tag: ArraySlice<UInt8>) -> String {
            let name = tag.prefix { $0 > UInt8(ascii: " ") && $0 != UInt8(ascii: "/") }
            return String(
                decoding: name.split(separator: UInt8(ascii: ":")).last ?? [], as: UTF8.self)
        }

        private static func unescaped(_ bytes: ArraySlice<UInt8>) -> String? {
            let parts = bytes.split(separator: UInt8(ascii: "&"), omittingEmptySubsequences: false)
            var text = String(decoding: parts.first ?? [], as: UTF8.self)
            for part in parts.dropFirst() {
                guard let end = part.firstIndex(of: UInt8(ascii: ";")),
                    let scalar = entity(String(decoding: part[..<end], as: UTF8.self))
                else { return nil }
                text.unicodeScalars.append(scalar)
                text += String(decoding: part[(end + 1)...], as: UTF8.self)
            }
            return text
        }

        private static func entity(_ name: String) -> Unicode.Scalar? {
            switch name {
            case "lt": return "<"
            case "gt": return ">"
            case "amp": return "&"
            case "quot": return "\""
            case "apos": return "'"
            default:
                guard name.hasPrefix("#") else { return nil }
                let number =
                    name.hasPrefix("#x")
                    ? UInt32(name.dropFirst(2), radix: 16) : UInt32(name.dropFirst())
                return number.flatMap { Unicode.Scalar($0) }
            }
        }
    }
#endif
