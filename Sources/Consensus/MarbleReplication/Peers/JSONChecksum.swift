internal import MarbleEnvironment

/// A checksum as the first member of a JSON object, which covers all bytes after that member.
///
/// A file that doesn't begin with it passes: earlier releases and other tools write none.
enum JSONChecksum {
    private static let opening: [UInt8] = Array("{\n  \"checksum\" : \"".utf8)
    private static let digitCount: Int = 8

    /// - Parameter object: with at least one member.
    static func added(to object: [UInt8]) -> [UInt8] {
        let rest: [UInt8] = Array("\",".utf8) + object.dropFirst()
        return opening + digits(of: rest[...]) + rest
    }

    static func isIntact(_ file: [UInt8]) -> Bool {
        guard file.starts(with: opening) else { return true }
        return file.starts(with: opening + digits(of: file.dropFirst(opening.count + digitCount)))
    }

    private static func digits(of bytes: ArraySlice<UInt8>) -> [UInt8] {
        let text: String = String(bytes.withUnsafeBytes { CRC32C.checksum($0) }, radix: 16)
        return Array((String(repeating: "0", count: digitCount - text.count) + text).utf8)
    }
}
