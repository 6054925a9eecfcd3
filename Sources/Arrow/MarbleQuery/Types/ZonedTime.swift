/// A time of day with its offset from UTC: SQL's `TIME WITH TIME ZONE`.
package struct ZonedTime: Sendable {
    /// Since midnight, up to and including 24:00:00.
    package let microseconds: Int
    private let offsetSeconds: Int

    /// The largest offset in seconds, 15:59:59.
    package static let offsetMax: Int = 16 * 3600 - 1

    package init(microseconds: Int, offsetSeconds: Int) {
        self.microseconds = microseconds
        self.offsetSeconds = offsetSeconds
    }

    /// Reads `HH:MM:SS`, up to six fractional digits, and `Z` or an offset `±HH[:MM[:SS]]`; nil for any other text.
    package init?(_ text: String) {
        var rest: ArraySlice<UInt8> = Array(text.utf8)[...]
        func take(_ character: Unicode.Scalar) -> Bool {
            guard rest.first == UInt8(ascii: character) else { return false }
            rest.removeFirst()
            return true
        }
        func digits() -> [Int] {
            let found: [Int] = rest.prefix(7).prefix { $0 &- 0x30 < 10 }.map { Int($0 - 0x30) }
            rest.removeFirst(found.count)
            return found
        }
        func seconds(partCountMin: Int) -> Int? {
            var parts: [Int] = []
            repeat {
                let pair: [Int] = digits()
                guard pair.count == 2, pair[0] < 6 else { return nil }
                parts.append(pair[0] * 10 + pair[1])
            } while parts.count < 3 && take(":")
            guard parts.count >= partCountMin else { return nil }
            return zip(parts, [3600, 60, 1]).reduce(0) { $0 + $1.0 * $1.1 }
        }
        guard let whole = seconds(partCountMin: 3) else { return nil }
        let fraction: [Int] = take(".") ? digits() : [0]
        guard (1...6).contains(fraction.count) else { return nil }
        let padded: [Int] = fraction + repeatElement(0, count: 6 - fraction.count)
        let microseconds: Int = padded.reduce(whole) { $0 * 10 + $1 }
        var offset: Int = 0
        if !take("Z") {
            let isNegative: Bool = take("-")
            guard isNegative || take("+"), let size = seconds(partCountMin: 1) else { return nil }
            offset = isNegative ? -size : size
        }
        guard rest.isEmpty, microseconds <= 86_400_000_000, abs(offset) <= Self.offsetMax else {
            return nil
        }
        self.init(microseconds: microseconds, offsetSeconds: offset)
    }

    /// The canonical spelling, which has no trailing zeros in its fraction and its offset.
    package var text: String {
        func parts(_ seconds: Int) -> [String] {
            [seconds / 3600, seconds / 60 % 60, seconds % 60].map { $0 < 10 ? "0\($0)" : "\($0)" }
        }
        var fraction: Substring = String(1_000_000 + microseconds % 1_000_000).dropFirst()
        while fraction.last == "0" { fraction.removeLast() }
        var offset: [String] = parts(abs(offsetSeconds))
        while offset.count > 1, offset.last == "00" { offset.removeLast() }
        return parts(microseconds / 1_000_000).joined(separator: ":")
            + (fraction.isEmpty ? "" : ".\(fraction)") + (offsetSeconds < 0 ? "-" : "+")
            + offset.joined(separator: ":")
    }
}
