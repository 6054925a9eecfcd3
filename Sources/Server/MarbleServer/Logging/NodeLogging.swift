public import Logging
internal import NIOConcurrencyHelpers

/// A node's loggers, one per component, whose levels can be changed while it runs.
public final class NodeLogging: Sendable {
    private struct State {
        var level: Logger.Level
        var levels: [LogComponent: Logger.Level]
    }

    private let state: NIOLockedValueBox<State>
    private let makeHandler: @Sendable (String) -> any LogHandler

    /// - Parameters:
    ///   - level: The level of the components that aren't in `levels`.
    ///   - makeHandler: Creates the log handler of a component, given its label
    ///     (`marble.raft`); the handler's own level is ignored.
    public init(
        level: Logger.Level = .info, levels: [LogComponent: Logger.Level] = [:],
        makeHandler: @escaping @Sendable (String) -> any LogHandler
    ) {
        state = NIOLockedValueBox(State(level: level, levels: levels))
        self.makeHandler = makeHandler
    }

    /// Returns the minimum level that a component logs.
    public func level(of component: LogComponent) -> Logger.Level {
        state.withLockedValue { $0.levels[component] ?? $0.level }
    }

    /// The level of all components but those that have one of their own.
    package var levels: (level: Logger.Level, ofComponents: [LogComponent: Logger.Level]) {
        state.withLockedValue { ($0.level, $0.levels) }
    }

    /// Changes all levels at once.
    package func setLevels(_ level: Logger.Level, ofComponents levels: [LogComponent: Logger.Level])
    {
        state.withLockedValue { $0 = State(level: level, levels: levels) }
    }

    /// Changes the level of one component, or of all components.
    public func setLevel(_ level: Logger.Level, of component: LogComponent?) {
        guard let component else { return setLevels(level, ofComponents: [:]) }
        state.withLockedValue { $0.levels[component] = level }
    }

    /// Returns the logger of a component. Level changes also apply to existing loggers.
    public func logger(_ component: LogComponent) -> Logger {
        let label = "marble.\(component.rawValue)"
        var base = makeHandler(label)
        base.logLevel = .trace
        let handler = ComponentLogHandler(base: base, component: component, logging: self)
        return Logger(label: label, factory: { _ in handler })
    }
}

/// Looks up its component's level for every line, so that a change takes effect at once.
private struct ComponentLogHandler: LogHandler {
    var base: any LogHandler
    let component: LogComponent
    let logging: NodeLogging
    /// A level that was set on this copy of a logger only.
    var ownLevel: Logger.Level?

    var logLevel: Logger.Level {
        get { ownLevel ?? logging.level(of: component) }
        set { ownLevel = newValue }
    }

    var metadata: Logger.Metadata {
        get { base.metadata }
        set { base.metadata = newValue.mapValues(LogText.escaped(value:)) }
    }

    var metadataProvider: Logger.MetadataProvider? {
        get { base.metadataProvider }
        set { base.metadataProvider = newValue }
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { base[metadataKey: key] }
        set { base[metadataKey: key] = newValue.map(LogText.escaped(value:)) }
    }

    func log(event: LogEvent) { base.log(event: LogText.escaped(event)) }
}
