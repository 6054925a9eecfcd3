internal import Foundation
internal import MarbleArrow
internal import MarbleDB
internal import MarbleFiles
internal import MarbleFlight
internal import MarbleJSON

/// A refusal for which HTTP has a more exact status than gRPC. Senders decide by the status whether to retry.
struct UploadRefusal: Error {
    let status: Int
    let error: FlightError

    static func tooLarge(_ cause: String) -> UploadRefusal {
        UploadRefusal(
            status: 413,
            error: FlightError(.resourceExhausted, "\(cause); send fewer rows in each request"))
    }

    static func unsupported(_ message: String) -> UploadRefusal {
        UploadRefusal(status: 415, error: FlightError(.invalidArgument, message))
    }
}

/// What the URL and the headers of `POST /api/tables/NAME` specify.
struct UploadRequest: Sendable {
    static let pathPrefix: String = "/api/tables/"

    /// The options of `marble import` that determine how text is read.
    private static let textParameters: [String] = [
        "csv", "encoding", "date_format", "timezone", "epoch", "round_floats",
    ]
    private static let eventParameters: [String] = ["rows", "error_table", "ignore_unknown_fields"]
    private static let keyParameters: [String] = ["key", "partition_by"]
    private static let optionParameters: [String] = [
        "add_columns", "retention", "retention_column", "keep_changes", "keep_changes_bytes",
        "version_column", "compression",
    ]
    private static let allParameters: [String] =
        ["format", "headers", "idempotency_header"] + keyParameters + textParameters
        + eventParameters + optionParameters
    /// A header whose name contains one of these is taken for a credential.
    private static let credentialWords: [String] = [
        "auth", "cookie", "credential", "jwt", "key", "oidc", "passw", "secret", "session", "token",
    ]
    private static let keyByteCountMax: Int = 255

    /// The name as the client has written it.
    let table: String
    let parameters: [String: String]
    private let metadata: FlightMetadata

    /// Whether the body is stored as it is.
    var isRaw: Bool { parameters["format"] == "raw" }

    /// Whether the body must be JSON, whose records are treated individually.
    var readsEvents: Bool {
        parameters["rows"] != nil || errorTable != nil
            || parameters["ignore_unknown_fields"] ?? "false" != "false"
    }
    var errorTable: String? { parameters["error_table"] }
    var ignoresUnknownFields: Bool {
        get throws { try choice("ignore_unknown_fields", ["true": true, "false": false]) ?? false }
    }

    /// The options of a new table.
    var tableOptions: [(name: String, text: String)] {
        Self.optionParameters.compactMap { name in parameters[name].map { (name, $0) } }
    }

    init(target: String, metadata: FlightMetadata) throws {
        let parts = target.split(separator: "?", maxSplits: 1, omittingEmptySubsequences: false)
        let name = parts[0].firstRange(of: Self.pathPrefix).map { parts[0][$0.upperBound...] } ?? ""
        guard !name.isEmpty, !name.contains("/") else {
            throw FlightError(
                .notFound, "the path must be \(Self.pathPrefix)NAME; write a slash in a name as %2F"
            )
        }
        table = try Self.decoded(name)
        parameters = try Self.parameters(of: parts.count > 1 ? parts[1] : "")
        self.metadata = metadata
        if let name = (isRaw ? Self.textParameters + Self.eventParameters : ["headers"]).first(
            where: {
                parameters[$0] != nil
            })
        {
            throw Self.invalid(
                "the parameter \(name) \(isRaw ? "doesn't apply to" : "requires") format=raw")
        }
        // The HTTP layer has compared `Origin`, which some proxies remove.
        guard ["same-origin", "none"].contains(header("sec-fetch-site") ?? "none") else {
            throw FlightError(.permissionDenied, "cross-origin requests are not allowed")
        }
    }

    // MARK: The URL

    private static func parameters(of query: Substring) throws -> [String: String] {
        var parameters: [String: String] = [:]
        for pair in query.replacing("+", with: " ").split(separator: "&") {
            let name = try decoded(pair.prefix { $0 != "=" })
            guard allParameters.contains(name) else {
                throw invalid(
                    "the parameter \(JSONValue.quoted(name)) is unknown; use \(allParameters.joined(separator: ", "))"
                )
            }
            let value = try decoded(pair.drop { $0 != "=" }.dropFirst())
            guard !value.isEmpty, parameters.updateValue(value, forKey: name) == nil else {
                throw invalid("the parameter \(name) needs exactly one value")
            }
        }
        return parameters
    }

    private static func decoded(_ text: Substring) throws -> String {
        guard let decoded = text.removingPercentEncoding else {
            throw invalid("the URL is not percent-encoded UTF-8; write a percent sign as %25")
        }
        return decoded
    }

    private func choice<Value>(_ name: String, _ values: KeyValuePairs<String, Value>) throws
        -> Value?
    {
        guard let text = parameters[name] else { return nil }
        guard let found = values.first(where: { $0.key == text }) else {
            throw Self.invalid(
                "the parameter \(name) must be one of \(values.map(\.key).joined(separator: ", "))")
        }
        return found.value
    }

    private static func invalid(_ message: String) -> FlightError {
        FlightError(.invalidArgument, message)
    }

    // MARK: The body's format

    func importOptions() throws -> ImportOptions {
        let mediaType = (header("content-type") ?? "").lowercased().filter { !" \t\"".contains($0) }
            .split(separator: ";", omittingEmptySubsequences: false)
        let charset = mediaType.first { $0.hasPrefix("charset=") }.map {
            String($0.trimmingPrefix("charset="))
        }
        let formats: KeyValuePairs<String, FileFormat?> = [
            "json": .json, "csv": .csv, "tsv": .tsv, "raw": nil,
        ]
        return try ImportOptions(
            format: choice("format", formats) ?? Self.format(ofMediaType: mediaType[0]),
            encoding: parameters["encoding"] ?? charset, key: parameters["key"],
            partitionKey: parameters["partition_by"], csv: parameters["csv"],
            dateFormat: parameters["date_format"], timeZone: parameters["timezone"],
            epochUnit: choice(
                "epoch", ["s": .second, "ms": .millisecond, "us": .microsecond, "ns": .nanosecond]),
            roundsFloats: choice("round_floats", ["true": true, "false": false]) ?? false)
    }

    /// Nil for the types that clients send by default, whatever the content.
    private static func format(ofMediaType type: Substring) throws -> FileFormat? {
        switch type {
        case "", "text/plain", "application/octet-stream", "application/x-www-form-urlencoded",
            "application/gzip", "application/zstd":
            return nil
        case "text/csv", "application/csv": return .csv
        case "text/tab-separated-values": return .tsv
        case _ where ["json", "jsonl", "jsonlines"].contains(where: type.hasSuffix): return .json
        default:
            throw UploadRefusal.unsupported(
                "the Content-Type \(type) is not supported; send JSON, JSON Lines or CSV as the whole body, or store any body with format=raw"
            )
        }
    }

    /// Nil if the headers declare no compression.
    func coding() throws -> String? {
        guard let coding = header("content-encoding")?.lowercased(),
            !["", "identity"].contains(coding)
        else { return nil }
        guard ImportBody.codings.contains(coding) else {
            throw UploadRefusal.unsupported(
                "the Content-Encoding \(coding) is not supported; use gzip, deflate or zstd")
        }
        return coding
    }

    // MARK: Headers

    func idempotencyKey() throws -> String? {
        let chosen = parameters["idempotency_header"]?.lowercased()
        let name = chosen ?? "idempotency-key"
        guard let key = try storableHeader(name) else {
            if chosen == nil { return nil }
            throw Self.invalid(
                "the request lacks the header \(name), which idempotency_header names")
        }
        guard (1...Self.keyByteCountMax).contains(key.utf8.count) else {
            throw Self.invalid("the header \(name) must have 1 to \(Self.keyByteCountMax) bytes")
        }
        return key
    }

    /// The headers that are stored with a raw body.
    func storedHeaders() throws -> [(name: String, value: String?)] {
        try ImportTable.columns(ofKey: parameters["headers"]?.lowercased() ?? "").map {
            ($0, try storableHeader($0))
        }
    }

    private func storableHeader(_ name: String) throws -> String? {
        guard !name.isEmpty,
            name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) })
        else {
            throw Self.invalid("\(JSONValue.quoted(name)) is not the name of a header")
        }
        // Bitbucket names the type of an event in `X-Event-Key`.
        let isHarmless = name.contains("idempotency") || name == "x-event-key"
        guard isHarmless || !Self.credentialWords.contains(where: { name.contains($0) }) else {
            throw Self.invalid(
                "the header \(name) can contain credentials, which are never stored; remove it from the URL"
            )
        }
        return header(name)
    }

    /// Repeated headers are joined (RFC 9110, 5.3).
    private func header(_ name: String) -> String? {
        let original = metadata.values(HTTPUploadRoute.header(name))
        // The call has these two headers for gRPC's sake.
        let values =
            !original.isEmpty || name == "content-type" || name == "te"
            ? original : metadata.values(name)
        return values.isEmpty ? nil : values.joined(separator: ", ")
    }
}
