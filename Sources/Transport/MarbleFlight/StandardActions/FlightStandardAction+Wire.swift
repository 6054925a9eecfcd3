import MarbleProtobuf
import NIOCore

// The actions' messages (Arrow, `format/Flight.proto`), which travel in the bodies of `Action` and `Result`.

extension FlightStandardAction {
    /// The action's name, as returned by `ListActions`.
    public var type: String {
        switch self {
        case .cancelFlightInfo: "CancelFlightInfo"
        case .renewFlightEndpoint: "RenewFlightEndpoint"
        case .setSessionOptions: "SetSessionOptions"
        case .getSessionOptions: "GetSessionOptions"
        case .closeSession: "CloseSession"
        }
    }

    /// Decodes an action, or returns `nil` if it isn't a standard Flight action.
    /// - Throws: `invalidArgument` if the body is invalid for the action's type.
    public init?(_ action: FlightAction) throws(FlightError) {
        switch action.type {
        case "CancelFlightInfo":
            let info = try action.body.field("CancelFlightInfoRequest")
            self = .cancelFlightInfo(try FlightInfo(decoding: info))
        case "RenewFlightEndpoint":
            let endpoint = try action.body.field("RenewFlightEndpointRequest")
            self = .renewFlightEndpoint(try FlightEndpoint(decoding: endpoint))
        case "SetSessionOptions":
            self = .setSessionOptions(
                try action.body.map("SetSessionOptionsRequest") { value throws(FlightError) in
                    try FlightSessionValue(decoding: value)
                })
        case "GetSessionOptions": self = .getSessionOptions
        case "CloseSession": self = .closeSession
        default: return nil
        }
    }

    /// The action as a client sends it.
    public var action: FlightAction {
        var writer = ProtobufWriter()
        switch self {
        case .cancelFlightInfo(let info): writer.message(1, info.encoded())
        case .renewFlightEndpoint(let endpoint): writer.message(1, endpoint.encoded())
        case .setSessionOptions(let options): writer.map(options) { $0.encoded() }
        case .getSessionOptions, .closeSession: break
        }
        return FlightAction(type: type, body: writer.buffer)
    }
}

// MARK: Results

extension FlightResult {
    /// Creates the result of `CancelFlightInfo`.
    public init(_ status: FlightCancelStatus) { self.init(status: status.rawValue) }

    /// Creates the result of `RenewFlightEndpoint`.
    public init(_ endpoint: FlightEndpoint) { self.init(body: endpoint.encoded()) }

    /// Creates the result of `SetSessionOptions` from the errors for the options that weren't set.
    public init(_ errors: [String: FlightSessionError]) {
        var writer = ProtobufWriter()
        writer.map(errors) { FlightResult(status: $0.rawValue).body }
        self.init(body: writer.buffer)
    }

    /// Creates the result of `GetSessionOptions`.
    public init(_ options: [String: FlightSessionValue]) {
        var writer = ProtobufWriter()
        writer.map(options) { $0.encoded() }
        self.init(body: writer.buffer)
    }

    /// Creates the result of `CloseSession`.
    public init(_ status: FlightSessionCloseStatus) { self.init(status: status.rawValue) }

    private init(status: UInt64) {
        var writer = ProtobufWriter()
        writer.unsigned(1, status)
        self.init(body: writer.buffer)
    }
}

extension ByteBuffer {
    /// The message in field 1; an empty one if there is none.
    fileprivate func field(_ type: StaticString) throws(FlightError) -> ByteBuffer {
        var reader = ProtobufReader(self, type: type)
        var message = ByteBuffer()
        while let field = try reader.nextField() {
            if field.number == 1 {
                message = try reader.bytes(field.type)
            } else {
                try reader.skip(field.type)
            }
        }
        return message
    }

    /// The number in field 1: a result's status. One that is unknown is 0.
    func status<Status: RawRepresentable<UInt64>>(
        _ type: StaticString, or unspecified: Status
    ) throws(FlightError) -> Status {
        var reader = ProtobufReader(self, type: type)
        var status: UInt64 = 0
        while let field = try reader.nextField() {
            if field.number == 1 {
                status = try reader.unsigned(field.type)
            } else {
                try reader.skip(field.type)
            }
        }
        return Status(rawValue: status) ?? unspecified
    }

    /// The map of texts to messages in field 1.
    func map<Value>(
        _ type: StaticString, _ decode: (ByteBuffer) throws(FlightError) -> Value
    ) throws(FlightError) -> [String: Value] {
        var reader = ProtobufReader(self, type: type)
        var values: [String: Value] = [:]
        while let field = try reader.nextField() {
            guard field.number == 1 else {
                try reader.skip(field.type)
                continue
            }
            var entry = ProtobufReader(try reader.bytes(field.type), type: type)
            var (key, value) = ("", ByteBuffer())
            while let field = try entry.nextField() {
                switch field.number {
                case 1: key = try entry.string(field.type)
                case 2: value = try entry.bytes(field.type)
                default: try entry.skip(field.type)
                }
            }
            values[key] = try decode(value)
        }
        return values
    }
}

extension ProtobufWriter {
    /// Appends a map of texts to messages as field 1.
    fileprivate mutating func map<Value>(
        _ values: [String: Value], _ encode: (Value) -> ByteBuffer
    ) {
        for (key, value) in values {
            var entry = ProtobufWriter()
            entry.string(1, key)
            entry.message(2, encode(value))
            message(1, entry.buffer)
        }
    }
}

extension FlightSessionValue {
    init(decoding message: ByteBuffer) throws(FlightError) {
        self = .unset
        var reader = ProtobufReader(message, type: "SessionOptionValue")
        while let field = try reader.nextField() {
            switch field.number {
            case 1: self = .string(try reader.string(field.type))
            case 2: self = .bool(try reader.unsigned(field.type) != 0)
            case 3: self = .int64(Int64(bitPattern: try reader.fixed64(field.type)))
            case 4: self = .double(try reader.double(field.type))
            case 5: self = .strings(try Self.list(reader.bytes(field.type)))
            default: try reader.skip(field.type)
            }
        }
    }

    private static func list(_ message: ByteBuffer) throws(FlightError) -> [String] {
        var reader = ProtobufReader(message, type: "StringListValue")
        var strings: [String] = []
        while let field = try reader.nextField() {
            if field.number == 1 {
                strings.append(try reader.string(field.type))
            } else {
                try reader.skip(field.type)
            }
        }
        return strings
    }

    /// A member of a `oneof` is written also where it has the default value.
    func encoded() -> ByteBuffer {
        var writer = ProtobufWriter()
        switch self {
        case .string(let text): writer.element(1, text)
        case .bool(let flag): writer.flag(2, flag)
        case .int64(let number): writer.fixed64(3, UInt64(bitPattern: number))
        case .double(let number): writer.double(4, number)
        case .strings(let strings):
            var list = ProtobufWriter()
            for string in strings { list.element(1, string) }
            writer.message(5, list.buffer)
        case .unset: break
        }
        return writer.buffer
    }
}
