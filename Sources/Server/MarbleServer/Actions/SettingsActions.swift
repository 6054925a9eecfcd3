internal import MarbleFlight
internal import MarbleJSON
internal import NIOCore

/// The settings of the node that is asked, while it runs.
struct SettingsActions: Sendable {
    let router: LeaderRouter
    let live: LiveSettings

    /// `settings`: `{}` → `{"node_id", "config_file", "settings": [{"setting", "value", "source", "can_change"}]}`.
    func settings(_ reader: JSONObjectReader) throws -> ByteBuffer {
        try reader.finish()
        let configuration = live.current
        return JSONWriter.object { writer in
            writer.member("node_id", router.nodeID)
            writer.member(
                "config_file", configuration.origin?.filePath.map { .string($0) } ?? JSONValue.null)
            writer.objects("settings", NodeSetting.allCases) { writer, setting in
                writer.member("setting", setting.rawValue)
                writer.member("value", configuration.value(of: setting))
                writer.member("source", configuration.source(of: setting).rawValue)
                writer.member("can_change", setting.declaration.canChange)
            }
        }
    }

    /// `change_setting`: `{"setting", "value"}` → `{"node_id", "setting", "value", "previous", "notes": [text]}`.
    func changeSetting(_ reader: inout JSONObjectReader) throws -> ByteBuffer {
        let name = try reader.requiredString("setting")
        let given = reader.value("value")
        try reader.finish()
        guard let given else { throw reader.missing("value") }
        guard let setting = NodeSetting(rawValue: name) else {
            let known = NodeSetting.allCases.filter(\.declaration.canChange).map(\.rawValue)
            throw FlightError(
                .invalidArgument,
                "there is no setting \(JSONValue.quoted(name)); the settings that can change at run time are \(known.joined(separator: ", "))"
            )
        }
        guard let text = given.settingText else {
            throw FlightError(
                .invalidArgument,
                "\(name) must be \(setting.declaration.kind.description), not \(given.kind)")
        }
        let (before, after) = try live.change { configuration in
            let before = configuration
            try configuration.change(setting, to: text)
            return (before, configuration)
        }
        return JSONWriter.object { writer in
            writer.member("node_id", router.nodeID)
            writer.member("setting", name)
            writer.member("value", after.value(of: setting))
            writer.member("previous", before.value(of: setting))
            writer.member("notes", strings: Self.notes(on: setting, after))
        }
    }

    /// What else an operator should know who has changed a setting.
    private static func notes(
        on setting: NodeSetting, _ configuration: NodeConfiguration
    ) -> [String] {
        var notes = [
            "the change lasts until the node restarts; to make it permanent, \(configuration.remedy(for: setting))"
        ]
        if [.sqlMemoryByteCountMax, .sqlSpillByteCountMax, .sqlStatementCountMax].contains(setting)
        {
            notes.append(
                "the change takes effect when a statement starts while no other statement is running"
            )
        }
        if NodeSetting.common.contains(setting) {
            notes.append("all nodes should have the same value: change it on the other nodes too")
        }
        return notes
    }

    /// `reload_settings`: `{}` → `{"node_id", "changed": [{"setting", "value"}], "waiting": [{"setting", "value"}]}`.
    func reloadSettings(_ reader: JSONObjectReader) async throws -> ByteBuffer {
        try reader.finish()
        let (new, changed, waiting) = try await live.reload()
        return JSONWriter.object { writer in
            writer.member("node_id", router.nodeID)
            for (name, settings) in [("changed", changed), ("waiting", waiting)] {
                writer.objects(name, settings) { writer, setting in
                    writer.member("setting", setting.rawValue)
                    writer.member("value", new.value(of: setting))
                }
            }
        }
    }
}
