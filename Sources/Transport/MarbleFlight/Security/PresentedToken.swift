import MarbleJSON

/// A token that this process presents to servers, read from a file or an environment variable.
package enum PresentedToken {
    /// The longest file that is read. Web tokens with many claims are shorter; a longer file means a wrong
    /// path.
    private static let fileByteCountMax = 64 << 10

    /// Reads a file that holds one token. Blocking.
    /// - Throws: `FAILED_PRECONDITION` that names the file, and says what is wrong with it.
    package static func read(_ path: String) throws(FlightError) -> String {
        try parse(
            WatchedFile.readText(path, byteCountMax: fileByteCountMax), source: path)
    }

    /// The token in a text, without the blanks around it.
    /// - Parameter source: where the text is from, for messages.
    /// - Throws: `FAILED_PRECONDITION` for a text that isn't one token.
    package static func parse(_ text: String, source: String) throws(FlightError) -> String {
        let token = SavedText.trimmed(text)
        guard !token.isEmpty else {
            throw FlightError(
                .failedPrecondition,
                "\(source) is empty; write the token that marble token prints to it")
        }
        // Only visible ASCII characters can be in a token in the `authorization` header.
        guard token.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F }) else {
            throw FlightError(
                .failedPrecondition,
                "\(source) holds more than a token: it must contain only the token that marble token printed"
            )
        }
        return token
    }
}
