internal import CMarbleKafka
internal import Foundation
internal import MarbleConnector
internal import MarbleFiles
internal import MarbleJSON

/// Fetches and registers schemas through the REST API of Confluent's schema registry. Its methods block.
final class SchemaRegistry {
    private struct Entry: Decodable {
        struct Reference: Decodable, Hashable {
            var name: String?
            var subject: String
            var version: Int
        }

        var schema: String
        var schemaType: String?
        var references: [Reference]?
    }

    private static let responseByteCountMax: Int = 4 << 20
    private static let schemaCountMax: Int = 256
    private static let schemaNotFound: Int = 40403
    /// Brief, because a missing schema may yet be registered.
    private static let failureLifetime: Duration = .seconds(1)

    private let url: String
    private let settings: [KafkaProperties.Registry: String]
    private var readers: [SchemaID: any TypedReader] = [:]
    private var failures: [SchemaID: (error: FileError, expiry: ContinuousClock.Instant)] = [:]

    init(url: String, properties: KafkaProperties) {
        (self.url, settings) = (url.hasSuffix("/") ? url : url + "/", properties.registry)
    }

    /// Throws a `FileError` if the message is at fault, and a `ConnectorError` if the registry is.
    func reader(id: SchemaID) throws -> any TypedReader {
        if let reader = readers[id] { return reader }
        if let failure = failures[id], .now < failure.expiry { throw failure.error }
        if readers.count >= Self.schemaCountMax { readers.removeAll() }
        if failures.count >= Self.schemaCountMax { failures.removeAll() }
        do {
            var seen: Set<Entry.Reference> = []
            let root = try entry(at: id.path)
            guard [nil, "AVRO", "JSON"].contains(root.schemaType) else {
                throw FileError("\(id.path) is not an Avro schema or a JSON Schema")
            }
            let texts = try schemas(of: root, named: "", seen: &seen)
            let reader: any TypedReader =
                try root.schemaType == "JSON"
                ? JSONSchemaReader(schemas: texts) : AvroReader(schemas: texts.map(\.text))
            readers[id] = reader
            return reader
        } catch let error as FileError {
            failures[id] = (error, .now + Self.failureLifetime)
            throw error
        }
    }

    /// Throws if the registry is unavailable or rejects the credentials. Registries differ in their other answers for an unknown ID.
    func probe() throws {
        let path: String = "schemas/ids/0"
        let status: Int = try request(path).status
        if status == 401 || status >= 500 { throw Self.failure(status, path) }
    }

    /// A schema, after those that it refers to.
    private func schemas(of entry: Entry, named name: String, seen: inout Set<Entry.Reference>)
        throws -> [(name: String, text: String)]
    {
        var texts: [(name: String, text: String)] = []
        for reference in entry.references ?? [] where seen.insert(reference).inserted {
            guard seen.count <= Self.schemaCountMax else {
                throw FileError("the schema has too many references")
            }
            let subject: String =
                reference.subject.addingPercentEncoding(withAllowedCharacters: .alphanumerics) ?? ""
            texts += try schemas(
                of: self.entry(
                    at: "subjects/\(subject)/versions/\(reference.version)?deleted=true"),
                named: reference.name ?? "", seen: &seen)
        }
        return texts + [(name, entry.schema)]
    }

    /// Throws if a file for TLS can't be read, which no retry repairs.
    private func checkFiles() throws {
        let names: [KafkaProperties.Registry] = [.authority, .certificate, .key]
        for name in names where url.lowercased().hasPrefix("https:") {
            guard let path = settings[name], !path.isEmpty,
                !FileManager.default.isReadableFile(atPath: path)
            else { continue }
            throw ConnectorError(
                "the file of \(name.rawValue) in --properties can't be read; check its path and permissions"
            )
        }
    }

    /// Returns the ID of an Avro schema, which becomes a new version unless the subject has it.
    func register(_ schema: String, subject: String) throws -> UInt32 {
        struct Registered: Decodable { var id: UInt32 }
        let json = #"{"schema":\#(JSONValue.quoted(schema))}"#
        var (status, data) = try request("subjects/\(subject)/versions", posting: json)
        // A user who may only read can use a schema that is already registered.
        if status == 403, case (200, let found) = try request("subjects/\(subject)", posting: json)
        {
            (status, data) = (200, found)
        }
        if status == 200, let found = try? JSONDecoder().decode(Registered.self, from: data) {
            return found.id
        }
        guard status != 409 else {
            throw ConnectorError(
                "the table's columns are incompatible with the earlier schemas of subject \"\(subject)\"; change the subject's compatibility level in the schema registry, or run the command with --recopy and a new --topic"
            )
        }
        throw Self.failure(status, "subject \"\(subject)\"")
    }

    private func request(_ path: String, posting json: String = "") throws -> (
        status: Int, body: Data
    ) {
        var body: [UInt8] = Array(repeating: 0, count: Self.responseByteCountMax)
        var (size, status): (Int, Int) = (body.count, 0)
        if let reason = marble_curl_request(
            url + path, json, settings[.userInfo] ?? "", settings[.authority] ?? "",
            settings[.certificate] ?? "",
            settings[.key] ?? "", &body, &size, &status)
        {
            try checkFiles()
            throw ConnectorError(
                "the schema registry is unavailable: \(String(cString: reason))", isTransient: true)
        }
        return (status, Data(body[..<size]))
    }

    private func entry(at path: String) throws -> Entry {
        struct Failure: Decodable { var errorCode: Int }
        let (status, data) = try request(path)
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        if status == 200, let entry = try? decoder.decode(Entry.self, from: data) { return entry }
        // Any other 404 suggests a wrong URL, which must not reject every message.
        if (try? decoder.decode(Failure.self, from: data))?.errorCode == Self.schemaNotFound {
            throw FileError("the schema registry has no \(path)")
        }
        throw Self.failure(status, path)
    }

    private static func failure(_ status: Int, _ path: String) -> ConnectorError {
        let isTransient: Bool = status >= 500 || [408, 429].contains(status)
        return ConnectorError(
            "the schema registry returned HTTP status \(status) and no schema for \(path)"
                + (isTransient
                    ? "" : "; check --schema-registry, and basic.auth.user.info in --properties"),
            isTransient: isTransient)
    }
}
