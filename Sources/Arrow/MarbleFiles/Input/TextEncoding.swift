internal import Foundation

/// The character encoding of a text file, by its name in iconv.
struct TextEncoding: Equatable, Sendable {
    static let utf8 = TextEncoding(name: "UTF-8")
    static let windows1252 = TextEncoding(name: "Windows-1252")

    let name: String

    private init(name: String) { self.name = name }

    /// Latin-1 is read as its superset Windows-1252, as browsers do.
    init(named name: String) {
        switch name.lowercased().filter({ $0 != "-" && $0 != "_" }) {
        case "utf8", "utf8sig", "ascii", "usascii": self = .utf8
        case "latin1", "iso88591", "cp1252", "windows1252", "ansi": self = .windows1252
        case "utf16", "utf16le": self.name = "UTF-16LE"
        default: self.name = name.uppercased()
        }
    }

    /// The encoding that a byte-order mark, or the zero bytes of UTF-16, indicate.
    init?(head: [UInt8]) {
        let marks: [([UInt8], String)] = [
            ([0xEF, 0xBB, 0xBF], "UTF-8"), ([0xFF, 0xFE, 0, 0], "UTF-32LE"),
            ([0, 0, 0xFE, 0xFF], "UTF-32BE"), ([0xFF, 0xFE], "UTF-16LE"),
            ([0xFE, 0xFF], "UTF-16BE"),
        ]
        if let mark = marks.first(where: { head.starts(with: $0.0) }) {
            name = mark.1
            return
        }
        var zeroCounts = [0, 0]
        for (position, byte) in head.enumerated() where byte == 0 { zeroCounts[position % 2] += 1 }
        let (few, many) = (min(zeroCounts[0], zeroCounts[1]), max(zeroCounts[0], zeroCounts[1]))
        guard many * 4 > head.count, few * 20 <= many else { return nil }
        name = zeroCounts[1] == many ? "UTF-16LE" : "UTF-16BE"
    }

    /// The stream in UTF-8.
    func decoding(_ bytes: any ByteStream) throws -> any ByteStream {
        self == .utf8 ? bytes : ConvertedBytes(bytes, try Transcoder(from: name))
    }
}

/// What the bytes of a whole file reveal about its encoding.
struct EncodingEvidence {
    /// The offset of the first byte that is not valid UTF-8.
    private(set) var firstInvalidOffset: Int?
    private var byteCount = 0
    private var invalidCount = 0
    private var sequenceCount = 0
    private var highCount = 0
    /// Non-ASCII bytes that follow two others: frequent in other scripts, rare in Western European languages.
    private var clusteredCount = 0
    private var runLength = 0
    /// The continuation bytes that the current sequence lacks, and the range of the next (RFC 3629, section 4).
    private var missingCount = 0
    private var expected: ClosedRange<UInt8> = 0x80...0xBF

    init() {}

    mutating func add(_ bytes: UnsafeRawBufferPointer) {
        var position = 0
        while position < bytes.count {
            while runLength == 0, position &+ 8 <= bytes.count,
                bytes.loadUnaligned(fromByteOffset: position, as: UInt64.self)
                    & 0x8080_8080_8080_8080 == 0
            {
                position &+= 8
            }
            guard position < bytes.count else { break }
            add(bytes[position], at: byteCount &+ position)
            position &+= 1
        }
        byteCount += bytes.count
    }

    @inline(__always)
    private mutating func add(_ byte: UInt8, at offset: Int) {
        runLength = byte < 0x80 ? 0 : runLength &+ 1
        if runLength > 0 { highCount &+= 1 }
        if runLength > 2 { clusteredCount &+= 1 }
        if missingCount > 0 {
            let isExpected = expected.contains(byte)
            expected = 0x80...0xBF
            if isExpected {
                missingCount &-= 1
                if missingCount == 0 { sequenceCount &+= 1 }
                return
            }
            noteInvalid(at: offset - 1)
        }
        switch byte {
        case 0..<0x80: break
        case 0xC2...0xDF: missingCount = 1
        case 0xE0: (missingCount, expected) = (2, 0xA0...0xBF)
        case 0xED: (missingCount, expected) = (2, 0x80...0x9F)
        case 0xE1...0xEF: missingCount = 2
        case 0xF0: (missingCount, expected) = (3, 0x90...0xBF)
        case 0xF1...0xF3: missingCount = 3
        case 0xF4: (missingCount, expected) = (3, 0x80...0x8F)
        default: noteInvalid(at: offset)
        }
    }

    private mutating func noteInvalid(at offset: Int) {
        missingCount = 0
        invalidCount += 1
        firstInvalidOffset = firstInvalidOffset ?? offset
    }

    /// Ends the file, and returns its encoding; nil for a mixture of encodings, or for a script other than Latin.
    mutating func finish() -> TextEncoding? {
        if missingCount > 0 { noteInvalid(at: byteCount - 1) }
        guard invalidCount > 0 else { return .utf8 }
        let isWestern = sequenceCount * 100 <= invalidCount && clusteredCount * 5 <= highCount
        return isWestern ? .windows1252 : nil
    }
}

final class Transcoder: ByteConverter {
    private let handle: iconv_t
    private let name: String
    private var producedCount = 0

    init(from name: String) throws {
        // A slash introduces options such as //IGNORE, which drop characters.
        guard !name.isEmpty, !name.contains("/"), let handle = iconv_open("UTF-8", name),
            Int(bitPattern: handle) != -1
        else {
            throw FileError("the encoding \(name.quoted) is unknown; `iconv -l` lists the names")
        }
        self.handle = handle
        self.name = name
    }

    deinit { iconv_close(handle) }

    func convert(
        _ input: Bytes, into output: UnsafeMutableRawBufferPointer
    ) throws -> (consumed: Int, produced: Int) {
        guard !input.isEmpty else { return (0, 0) }
        var source = UnsafeMutablePointer(
            mutating: input.baseAddress?.assumingMemoryBound(to: CChar.self))
        var target = output.baseAddress?.assumingMemoryBound(to: CChar.self)
        var (sourceCount, targetCount) = (input.count, output.count)
        let result = iconv(handle, &source, &sourceCount, &target, &targetCount)
        if result == -1, errno == EILSEQ, sourceCount == input.count { throw flaw }
        producedCount += output.count - targetCount
        return (input.count - sourceCount, output.count - targetCount)
    }

    func finish(unconsumedCount: Int) throws {
        if unconsumedCount > 0 { throw flaw }
    }

    private var flaw: TextFlaw {
        TextFlaw(
            offset: producedCount,
            message:
                "the text is not valid \(name); specify \(Wording.input)'s encoding with \(Wording.option("encoding"))"
        )
    }
}
