internal import Configuration
internal import MarbleFlight
internal import MarbleJSON
internal import NIOCore

/// A node's configuration file: one JSON object with the keys of `NodeSetting`.
struct NodeConfigurationFile {
    /// A configuration is a page of text; more is a mistake in the path.
    static let byteCountMax = 1 << 20

    let path: String
    let values: [AbsoluteConfigKey: ConfigValue]

    init(path: String) throws(ServerError) {
        let bytes: [UInt8]
        do {
            bytes = try WatchedFile.read(path, byteCountMax: Self.byteCountMax)
        } catch {
            throw ServerError(
                .configuration, "the configuration file \(error.message)", cause: error)
        }
        try self.init(path: path, text: bytes)
    }

    init(path: String, text: [UInt8]) throws(ServerError) {
        self.path = path
        let root: JSONValue
        do {
            root = try JSONValue(
                parsing: ByteBuffer(bytes: text), subject: "the configuration file \(path)")
        } catch {
            throw ServerError(.configuration, error.message, cause: error)
        }
        guard case .object(let members) = root else {
            throw ServerError(
                .configuration,
                "the configuration file \(path) contains \(root.kind); it must contain one JSON"
                    + " object")
        }
        var values: [AbsoluteConfigKey: ConfigValue] = [:]
        for member in members {
            guard let key = NodeSetting(rawValue: member.key) else {
                let known = NodeSetting.allCases.map(\.rawValue).joined(separator: ", ")
                throw ServerError(
                    .configuration,
                    "the configuration file \(path): unknown key \"\(member.key)\";"
                        + " the valid keys are \(known)")
            }
            guard let content = Self.content(of: member.value, kind: key.declaration.kind) else {
                throw ServerError(
                    .configuration,
                    "the configuration file \(path): \"\(member.key)\" must be"
                        + " \(key.declaration.kind.description), not \(member.value.kind)")
            }
            values[AbsoluteConfigKey([member.key])] = ConfigValue(content, isSecret: false)
        }
        self.values = values
    }

    private static func content(
        of value: JSONValue, kind: NodeSetting.Kind
    ) -> ConfigContent? {
        switch (kind, value) {
        case (.text, .string(let text)): return .string(text)
        case (.number, .integer(let number)): return Int(exactly: number).map { .int($0) }
        case (.boolean, .bool(let flag)): return .bool(flag)
        case (.list, .array(let elements)):
            let texts = elements.compactMap(\.stringValue)
            return texts.count == elements.count ? .stringArray(texts) : nil
        default: return nil
        }
    }
}
