internal import MarblePostgresValues
internal import NIOCore

/// A message with which a connection begins.
enum StartupMessage {
    case tlsRequest, gssRequest
    case cancel(CancelKey)
    case login(LoginRequest)

    init(_ body: ByteBuffer) throws(WireError) {
        var fields = MessageFields(body)
        switch (try fields.integer(UInt16.self), try fields.integer(UInt16.self)) {
        case (1234, 5678):
            let processID = try fields.integer(Int32.self)
            self = .cancel(CancelKey(processID: processID, secret: Array(buffer: fields.rest)))
            return
        case (1234, 5679): self = .tlsRequest
        case (1234, 5680): self = .gssRequest
        case (3, let minor): self = .login(try LoginRequest(minorVersion: minor, &fields))
        case (let major, let minor):
            throw WireError(
                .featureNotSupported,
                "unsupported frontend protocol \(major).\(minor): server supports 3.0 to 3.2")
        }
        try fields.checkEnd()
    }
}

/// Lets another connection cancel a session's statement.
struct CancelKey: Sendable {
    let processID: Int32
    let secret: [UInt8]
}

struct LoginRequest {
    private static let minorVersionMax: UInt16 = 2

    private let minorVersion: UInt16
    private var unknownOptions: [String] = []
    private(set) var user: String = ""
    private(set) var database: String = ""
    private(set) var parameters: [(name: String, value: String)] = []

    fileprivate init(minorVersion: UInt16, _ fields: inout MessageFields) throws(WireError) {
        self.minorVersion = minorVersion
        while case let name = try fields.string(), !name.isEmpty {
            let value = try fields.string()
            switch name {
            case "user": user = value
            case "database": database = value
            case "replication":
                guard ["0", "f", "false", "n", "no", "off"].contains(value.lowercased()) else {
                    throw WireError(
                        .featureNotSupported,
                        "replication connections are not supported; use SUBSCRIBE to receive changes"
                    )
                }
            case _ where name.hasPrefix("_pq_."): unknownOptions.append(name)
            default: parameters.append((name, value))
            }
        }
        guard !user.isEmpty else {
            throw WireError(.invalidAuthorization, "the startup message has no user name")
        }
        if database.isEmpty { database = user }
    }

    /// Longer keys are the only addition of version 3.2.
    var secretByteCount: Int { minorVersion >= 2 ? 32 : 4 }

    /// Appends `NegotiateProtocolVersion` if the client has requested more than this server supports.
    func writeNegotiation(to output: inout ByteBuffer) {
        guard minorVersion > Self.minorVersionMax || !unknownOptions.isEmpty else { return }
        output.writeMessage("v") { body in
            body.writeMultipleIntegers(
                UInt16(3), min(minorVersion, Self.minorVersionMax), UInt32(unknownOptions.count))
            for name in unknownOptions { body.writeTerminated(name) }
        }
    }
}
