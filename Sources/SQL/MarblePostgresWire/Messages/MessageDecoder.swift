internal import MarblePostgresValues
internal import NIOCore

/// Decodes the messages of a client that has logged in.
enum MessageDecoder {
    private enum Kind: Unicode.Scalar {
        case query = "Q", parse = "P", bind = "B", describe = "D", execute = "E", close = "C"
        case flush = "H", sync = "S", functionCall = "F", terminate = "X"
        case copyData = "d", copyDone = "c", copyFail = "f"
    }

    /// Returns nil for `Terminate`. Throws if the connection cannot continue.
    static func decode(_ frame: FrameDecoder.Frame) throws(WireError) -> FrontendMessage? {
        switch frame {
        case .skipped(let type, let reason):
            return try refuse(kind(type), reason)
        case .whole(let type, let body):
            let kind = try kind(type)
            do { return try decode(kind, body) } catch { return try refuse(kind, error) }
        }
    }

    private static func kind(_ type: UInt8) throws(WireError) -> Kind {
        guard let kind = Kind(rawValue: Unicode.Scalar(type)) else {
            throw WireError(.protocolViolation, "invalid frontend message type \(type)")
        }
        return kind
    }

    private static func refuse(_ kind: Kind, _ error: WireError) throws(WireError)
        -> FrontendMessage
    {
        switch kind {
        case .query, .functionCall: .invalid(error, isExtended: false)
        case .parse, .bind, .describe, .execute, .close, .flush: .invalid(error, isExtended: true)
        // These must be ignored if the COPY has already failed.
        case .copyData where [.outOfMemory, .insufficientResources].contains(error.state):
            .copyRefused(error)
        case .copyData, .copyDone, .copyFail: .copyFail(error.message)
        case .sync, .terminate: throw error
        }
    }

    private static func decode(_ kind: Kind, _ body: ByteBuffer) throws(WireError)
        -> FrontendMessage?
    {
        var fields = MessageFields(body)
        let message: FrontendMessage
        switch kind {
        case .terminate: return nil
        case .copyData: return .copyData(body)
        case .functionCall:
            throw WireError(
                .featureNotSupported, "fast-path function calls and large objects are not supported"
            )
        case .query: message = .query(try fields.string())
        case .parse:
            let (name, sql) = (try fields.string(), try fields.string())
            var types: [UInt32] = []
            for _ in 0..<(try fields.integer(UInt16.self)) {
                types.append(try fields.integer(UInt32.self))
            }
            message = .parse(name: name, sql: sql, parameterTypes: types)
        case .bind: message = .bind(try bind(&fields))
        case .describe: message = .describe(try target(&fields))
        case .close: message = .close(try target(&fields))
        case .execute:
            let (portal, limit) = (try fields.string(), try fields.integer(Int32.self))
            message = .execute(portal: portal, rowCountMax: limit > 0 ? Int(limit) : nil)
        case .flush: message = .flush
        case .sync: message = .sync
        case .copyDone: message = .copyDone
        case .copyFail: message = .copyFail(try fields.string())
        }
        try fields.checkEnd()
        return message
    }

    private static func bind(_ fields: inout MessageFields) throws(WireError)
        -> FrontendMessage.Bind
    {
        let (portal, statement) = (try fields.string(), try fields.string())
        let formats = try fields.formats()
        let count = Int(try fields.integer(UInt16.self))
        guard formats.count <= 1 || formats.count == count else {
            throw WireError(
                .protocolViolation,
                "bind message has \(formats.count) parameter formats but \(count) parameters")
        }
        var parameters: [ParameterValue] = []
        for index in 0..<count {
            let format = formats.count > 1 ? formats[index] : formats.first ?? .text
            parameters.append(ParameterValue(bytes: try fields.value(), format: format))
        }
        return FrontendMessage.Bind(
            portal: portal, statement: statement, parameters: parameters,
            resultFormats: try fields.formats())
    }

    private static func target(_ fields: inout MessageFields) throws(WireError)
        -> FrontendMessage.Target
    {
        switch try fields.integer(UInt8.self) {
        case UInt8(ascii: "S"): .statement(try fields.string())
        case UInt8(ascii: "P"): .portal(try fields.string())
        default:
            throw WireError(.protocolViolation, "a message names neither a statement nor a portal")
        }
    }
}
