internal import CMarblePostgres
internal import Foundation
internal import MarbleConnector

/// The functions of libpq.
var libpq: marble_libpq { _read { yield marble_libpq_functions().pointee } }

/// A connection string. It may have a password, so no message repeats it.
struct PostgresAddress: Sendable {
    private let url: String
    private let hasPassword: Bool
    private let mentionsReplication: Bool
    private let application: String

    #if os(macOS)
        private static let library: String = "libpq.5.dylib"
    #else
        private static let library: String = "libpq.so.5"
    #endif

    /// Loads libpq.
    init(_ url: String, application: String = "marble ingest") throws {
        self.application = application
        if let problem = marble_libpq_load(
            ProcessInfo.processInfo.environment["MARBLE_LIBPQ_PATH"] ?? Self.library)
        {
            throw ConnectorError(
                "libpq can't be loaded: \(String(cString: problem)); install the package libpq5, or set MARBLE_LIBPQ_PATH"
            )
        }
        let malformed: ConnectorError = ConnectorError(
            "the connection string is malformed; write postgresql://user@host:port/database, and put the password in PGPASSWORD or PGPASSFILE"
        )
        guard let options = libpq.conninfoParse(url, nil) else { throw malformed }
        defer { libpq.conninfoFree(options) }
        var values: [String: String] = [:]
        for option in sequence(first: options, next: { $0 + 1 }).lazy.map(\.pointee).prefix(while: {
            $0.keyword != nil
        }) {
            values[String(cString: option.keyword)] = option.val.map { String(cString: $0) }
        }
        // These would be parts of a password with an unescaped character, which libpq's errors repeat.
        guard values["host"]?.dropFirst().contains("@") != true,
            values["port"]?.allSatisfy({ $0.isNumber || $0 == "," }) != false
        else { throw malformed }
        (self.url, hasPassword) = (url, values["password"] != nil)
        mentionsReplication = values["replication"] != nil
    }

    func warnOfPassword(_ progress: ConnectorProgress) {
        if hasPassword {
            progress.notice(
                "warning: other users of this machine can see a password on the command line; use PGPASSFILE or PGPASSWORD"
            )
        }
    }

    /// A declared connector has only its own secrets, and none of the files or tickets of the node's user.
    private static func confinedParameters() throws -> [(key: String, value: String)] {
        guard let settings = try Confinement.current?.settings() else { return [] }
        let missing = "/nonexistent/marble"
        let defaults = [
            "passfile": missing, "sslcert": missing, "sslkey": missing, "gssencmode": "disable",
        ]
        return defaults.merging(settings) { $1 }.sorted(by: <)
    }

    /// It blocks. The caller finishes the connection.
    ///
    /// - Parameter isKnownToWork: whether a rejection is temporary, as that of a server without free connections is.
    func connect(isReplication: Bool, isKnownToWork: Bool) throws -> OpaquePointer {
        // The connection string overrides the parameters before it.
        let common: KeyValuePairs<String, String> = [
            "connect_timeout": "10", "keepalives_idle": "15", "keepalives_interval": "5",
            "keepalives_count": "3", "tcp_user_timeout": "60000",
            "fallback_application_name": application, "dbname": url, "client_encoding": "UTF8",
            // libpq omits an empty value. PgBouncer refuses a connection that has this parameter.
            "replication": isReplication ? "database" : mentionsReplication ? "false" : "",
        ]
        let parameters = try Array(common) + Self.confinedParameters()
        let lists: [[UnsafePointer<CChar>?]] = [parameters.map(\.key), parameters.map(\.value)].map
        { $0.map { UnsafePointer(strdup($0)) } + [nil] }
        defer { for text in lists.joined() { free(UnsafeMutablePointer(mutating: text)) } }
        var failure: ConnectorError = ConnectorError("")
        // libpq has no codes for these errors. A running server that fails twice rejects the client.
        for _ in 0..<2 where !failure.isTransient {
            let handle: OpaquePointer? = libpq.connectdbParams(lists[0], lists[1], 1)
            if let handle, libpq.status(handle) == 0 { return handle }
            failure = PostgresConnection.failure(of: handle)
            if let handle, Confinement.current != nil, libpq.connectionNeedsPassword(handle) != 0 {
                failure.description += "; specify the option password = SECRET name"
            }
            libpq.finish(handle)
            // `PQPING_REJECT` and `PQPING_NO_RESPONSE`.
            failure.isTransient =
                isKnownToWork || [1, 2].contains(libpq.pingParams(lists[0], lists[1], 1))
        }
        throw failure
    }
}
