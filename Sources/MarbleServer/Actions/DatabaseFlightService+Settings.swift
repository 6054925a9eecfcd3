internal import Logging
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQL
internal import MarbleSQLService
internal import NIOConcurrencyHelpers
internal import NIOCore

/// The settings of the node that is asked, while it runs.
extension DatabaseFlightService {
    /// The settings that the node goes by now.
    var settingsInEffect: NodeConfiguration {
        noting(runningConfiguration.withLockedValue { $0 })
    }

    /// Adds the levels of the log, which others change as well.
    private func noting(_ configuration: NodeConfiguration) -> NodeConfiguration {
        var configuration = configuration
        let (level, levels) = logging.levels
        if configuration.logLevel != level {
            configuration.logLevel = level
            configuration.changedSettings.insert(.logLevel)
        }
        if configuration.logLevels != levels {
            configuration.logLevels = levels
            configuration.changedSettings.insert(.logLevels)
        }
        return configuration
    }

    /// Changes settings, and has the node's parts go by them. Nothing changes if `body` throws.
    private func changeSettings<Result>(
        _ body: (inout NodeConfiguration) throws -> Result
    ) throws -> Result {
        // Parts are told in the order of the changes.
        try runningConfiguration.withLockedValue { running in
            var configuration = noting(running)
            let result = try body(&configuration)
            running = configuration
            logging.setLevels(configuration.logLevel, ofComponents: configuration.logLevels)
            database.setMemoryLimit(byteCount: configuration.memoryByteCountMax)
            database.setChangesLimit(byteCount: configuration.changesByteCountMax)
            sqlProcess.change(configuration.sql)
            sql.running.setTimeout(configuration.sql.timeout)
            try? raft().change(
                snapshotDistance: UInt64(configuration.snapshotDistance),
                leaderPriority: UInt64(configuration.leaderPriority),
                transferBytesPerSecond: configuration.transferBytesPerSecond)
            return result
        }
    }

    /// `settings`: `{}` → `{"node_id", "config_file", "settings": [{"setting", "value", "source", "can_change"}]}`.
    func settings(_ reader: JSONObjectReader) throws -> ByteBuffer {
        try reader.finish()
        let configuration = settingsInEffect
        return JSONWriter.object { writer in
            writer.member("node_id", nodeID)
            writer.member(
                "config_file", configuration.origin?.filePath.map { .string($0) } ?? JSONValue.null)
            writer.key("settings")
            writer.array(NodeSetting.allCases) { writer, setting in
                writer.object { writer in
                    writer.member("setting", setting.rawValue)
                    writer.member("value", configuration.value(of: setting))
                    writer.member("source", configuration.source(of: setting).rawValue)
                    writer.member("can_change", setting.declaration.canChange)
                }
            }
        }
    }

    /// `change_setting`: `{"setting", "value"}` → `{"node_id", "setting", "value", "previous", "notes": [text]}`.
    func changeSetting(_ reader: JSONObjectReader) throws -> ByteBuffer {
        var reader = reader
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
        let (before, after) = try changeSettings { configuration in
            let before = configuration
            try configuration.change(setting, to: text)
            return (before, configuration)
        }
        return JSONWriter.object { writer in
            writer.member("node_id", nodeID)
            writer.member("setting", name)
            writer.member("value", after.value(of: setting))
            writer.member("previous", before.value(of: setting))
            writer.key("notes")
            writer.array(Self.notes(on: setting, after)) { $0.value($1) }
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
        let (new, changed, waiting) = try await reloadSettings()
        func write(_ settings: [NodeSetting], to writer: inout JSONWriter) {
            writer.array(settings) { writer, setting in
                writer.object { writer in
                    writer.member("setting", setting.rawValue)
                    writer.member("value", new.value(of: setting))
                }
            }
        }
        return JSONWriter.object { writer in
            writer.member("node_id", nodeID)
            writer.key("changed")
            write(changed, to: &writer)
            writer.key("waiting")
            write(waiting, to: &writer)
        }
    }

    /// Reads the settings as a start would, and takes those that can change while the node runs.
    ///
    /// - Returns: the settings that a start would have, those that have changed, and those that need a restart.
    private func reloadSettings() async throws -> (
        new: NodeConfiguration, changed: [NodeSetting], waiting: [NodeSetting]
    ) {
        guard let origin = configuration.origin else {
            throw FlightError(
                .failedPrecondition,
                "this node's settings come from the program that embeds it and can't be reloaded; change them individually"
            )
        }
        let new = try await NodeConfiguration.load(
            flags: origin.flags, environment: origin.environment, file: origin.filePath)
        let (changed, waiting) = try changeSettings { try $0.take(new) }
        return (new, changed, waiting)
    }

    /// Reloads the settings since the process was sent a signal, and logs what came of it.
    func reloadSettings(signal: String) async {
        do {
            let (_, changed, waiting) = try await reloadSettings()
            callLog.audit(.reloadSettings, signal: signal, error: nil)
            logger.notice(
                "settings reloaded",
                metadata: [
                    "changed": "\(changed.map(\.rawValue).joined(separator: ","))",
                    "need_restart": "\(waiting.map(\.rawValue).joined(separator: ","))",
                ])
        } catch {
            let message = FlightError(answering: error).message
            callLog.audit(.reloadSettings, signal: signal, error: message)
            logger.error(
                "failed to reload the settings; the previous settings remain in effect",
                metadata: ["error": "\(message)"])
        }
    }
}
