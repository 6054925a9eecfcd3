/// Lets a service leave a short text with ADBC's driver, which keeps no cookies by default.
///
/// The driver replaces the values of its `authorization` header by those of a response. A mark is such a value, after the
/// client's credential if it has one. A mark authenticates nobody.
package enum AuthorizationMark {
    fileprivate static let prefix: String = "MarbleSession "
    /// Precedes the text if the driver has stored a credential with the mark.
    private static let storedFlag: Character = "+"

    /// The text of a request's mark; nil if it has none.
    package static func text(in metadata: FlightMetadata) -> Substring? {
        value(in: metadata)?.drop { $0 == storedFlag }
    }

    private static func value(in metadata: FlightMetadata) -> Substring? {
        metadata.values(FlightCredentials.authorizationHeader).last { $0.hasPrefix(prefix) }?
            .dropFirst(prefix.count)
    }

    /// Whether a request names ADBC's driver as its sender. A proxy may have passed it on.
    package static func isOfADBC(_ metadata: FlightMetadata) -> Bool {
        metadata.first("user-agent")?.utf8.starts(with: "ADBC ".utf8) ?? false
    }

    /// What a response must repeat beside a mark, so that the driver's credentials stay as they are.
    package enum Stored: Sendable, Equatable {
        case nothing
        case credential(String)
    }

    /// What the driver has stored. Nil if that is unknown, or unless the other end of the connection is the driver itself.
    ///
    /// A proxy may have added the credential, which its client must then not receive. It may also have removed one, which the
    /// client would lose. Headers can't rule that out, but a PING can, because no proxy of HTTP/2 forwards it.
    ///
    /// - Parameter isOpening: whether the driver makes the call to open a connection, before a program can add headers.
    package static func stored(in context: FlightCallContext, isOpening: Bool) -> Stored? {
        guard let connection = context.connection, connection.isPeerGRPCGo,
            isOfADBC(context.metadata)
        else { return nil }
        // The driver would have sent a stored credential with every call.
        return stored(in: context.metadata, isOpening: isOpening)
            ?? (connection.hadCallWithoutCredential ? .nothing : nil)
    }

    /// The driver sends a stored credential after those of a statement or a connection, which must not outlast their options.
    static func stored(in metadata: FlightMetadata, isOpening: Bool) -> Stored? {
        let last: String? = metadata.values(FlightCredentials.authorizationHeader)
            .last { !$0.hasPrefix(prefix) }
        guard let last else { return .nothing }
        guard let mark = value(in: metadata) else { return isOpening ? .credential(last) : nil }
        return mark.first == storedFlag ? .credential(last) : .nothing
    }

    /// Has the driver send a text with its later calls.
    ///
    /// The call must succeed, because the driver copies the trailers of a failed call into its error, which programs log.
    package static func set(_ text: String, beside stored: Stored, in context: FlightCallContext) {
        var mark = prefix
        if case .credential(let credential) = stored {
            context.addResponseTrailer(FlightCredentials.authorizationHeader, credential)
            mark.append(storedFlag)
        }
        context.addResponseTrailer(FlightCredentials.authorizationHeader, mark + text)
    }
}

extension FlightMetadata {
    /// The first value of `authorization`, unless that is a mark.
    var authorizationCredential: String? {
        first(FlightCredentials.authorizationHeader).flatMap {
            $0.hasPrefix(AuthorizationMark.prefix) ? nil : $0
        }
    }
}
