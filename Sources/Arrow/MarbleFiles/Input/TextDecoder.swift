/// Converts text that arrives in pieces to UTF-8.
package struct TextDecoder {
    private let transcoder: Transcoder
    /// The beginning of a character.
    private var rest: [UInt8] = []

    /// Nil for a name that iconv doesn't know.
    package init?(encoding: String) {
        guard let transcoder = try? Transcoder(from: encoding) else { return nil }
        self.transcoder = transcoder
    }

    /// Whether the text so far ends with a whole character.
    package var isComplete: Bool { rest.isEmpty }

    /// Also returns whether the piece is valid. Otherwise, the text ends before its first invalid byte.
    package mutating func decode(_ piece: UnsafeRawBufferPointer) -> (text: [UInt8], isValid: Bool)
    {
        let input = exchange(&rest, with: []) + piece
        var (text, start): ([UInt8], Int) = ([], 0)
        var part = [UInt8](repeating: 0, count: 64 << 10)
        while start < input.count {
            let step = input.withUnsafeBytes { bytes in
                part.withUnsafeMutableBytes {
                    try? transcoder.convert(bytes.part(start..<bytes.count), into: $0)
                }
            }
            guard let step else { return (text, false) }
            guard step.consumed > 0 || step.produced > 0 else { break }
            text += part[..<step.produced]
            start += step.consumed
        }
        rest = Array(input[start...])
        return (text, true)
    }
}
