#if Security
    /// Lowercase hexadecimal encoding.
    enum Hexadecimal {
        private static let digits = Array("0123456789abcdef".utf8)

        static func text(of bytes: some Sequence<UInt8>) -> String {
            let text = bytes.flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }
            return String(decoding: text, as: UTF8.self)
        }

        /// `nil` unless `text(of:)` could have produced the string.
        static func bytes(of text: String) -> [UInt8]? {
            let values = text.utf8.map { digits.firstIndex(of: $0) }
            guard values.count.isMultiple(of: 2) else { return nil }
            var bytes: [UInt8] = []
            for start in stride(from: 0, to: values.count, by: 2) {
                guard let high = values[start], let low = values[start + 1] else { return nil }
                bytes.append(UInt8(high << 4 | low))
            }
            return bytes
        }
    }
#endif
