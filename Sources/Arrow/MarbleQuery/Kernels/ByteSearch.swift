#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Glibc
#endif

/// Finds bytes in others, and looks at each of those once (Knuth, Morris and Pratt's algorithm).
struct ByteSearch: Sendable {
    private let wanted: [UInt8]
    /// For so many bytes that were found: how many of their last ones are also the first ones.
    private let repeated: [Int]

    init(_ wanted: [UInt8]) {
        self.wanted = wanted
        var repeated = [Int](repeating: 0, count: wanted.count + 1)
        var count = 0
        for index in wanted.indices.dropFirst() {
            while count > 0 && wanted[index] != wanted[count] { count = repeated[count] }
            if wanted[index] == wanted[count] { count += 1 }
            repeated[index + 1] = count
        }
        self.repeated = repeated
    }

    /// Where the bytes end the first time that they stand at a position or behind it, else nil.
    func firstEnd(in text: UnsafeRawBufferPointer, from start: Int) -> Int? {
        guard let base = text.baseAddress, !wanted.isEmpty else {
            return wanted.isEmpty ? start : nil
        }
        return wanted.withUnsafeBufferPointer { wanted in
            var position = start
            var found = 0
            // What is left must be long enough for what isn't found yet.
            while text.count &- position >= wanted.count &- found {
                if found == 0 {
                    guard
                        let first = memchr(
                            base + position, Int32(wanted[0]), text.count &- position)
                    else { return nil }
                    position = UnsafeRawPointer(first) - base
                } else if text[position] != wanted[found] {
                    found = repeated[found]
                    continue
                }
                position &+= 1
                found &+= 1
                if found == wanted.count { return position }
            }
            return nil
        }
    }
}
