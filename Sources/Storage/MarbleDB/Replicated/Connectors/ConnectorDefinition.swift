import MarbleQuery
package import MarbleRaft

/// A source or sink that the cluster runs, and its state (`docs/formats/sources.md`). It has the names of secrets, but never their values.
package struct ConnectorDefinition: Codable, Sendable, Equatable {
    private enum CodingKeys: String, CodingKey {
        case id = "id"
        case name = "name"
        case isSource = "isSource"
        case system = "system"
        case table = "table"
        case options = "options"
        case secrets = "secrets"
        case revision = "revision"
        case generation = "generation"
        case phase = "phase"
        case isPaused = "isPaused"
        case recopies = "recopies"
        case recopyID = "recopyID"
        case formerOptions = "formerOptions"
        case isAdopted = "isAdopted"
        case node = "node"
        case problem = "problem"
        case isRestored = "isRestored"
        case fallback = "fallback"
        case rejection = "rejection"
    }

    package enum Phase: String, Codable, Sendable {
        /// It has yet to work for the first time, so every error is final.
        case creating
        case starting, running
        /// It waits for `RESUME`, because a restart could repeat a whole copy.
        case failed
        case dropping
    }

    /// What happens to the process that runs it.
    package enum Event: Codable, Sendable, Equatable {
        /// The other system has accepted the connector, and a source's tables exist.
        case established
        /// The request for a new copy no longer needs to be remembered.
        case recopied
        case retrying(String)
        case failed(String)
        case crashed(String)
        /// Nothing of the connector remains in the cluster or in the other system.
        case removed
    }

    /// What returns if new options don't work.
    package struct Fallback: Codable, Sendable, Equatable {
        private enum CodingKeys: String, CodingKey {
            case options = "options"
            case secrets = "secrets"
            case failure = "failure"
        }

        var options: [String: String]
        var secrets: [String: String]
        /// Nil unless the connector had failed.
        var failure: String?
    }

    /// The name of its catalog object.
    package var id: String
    /// The same as a command's `--name`.
    package var name: String
    package var isSource: Bool
    /// `postgres` or `kafka`.
    package var system: String
    /// The stored name of a Kafka source's table, or of a sink's table at its creation.
    package var table: String?
    package var options: [String: String] = [:]
    /// By option: the name of the secret that has its value.
    package var secrets: [String: String] = [:]
    /// It grows by one with each change, so that a change which is based on an earlier definition is refused.
    package var revision: UInt64 = 0
    /// It grows with each change that requires a new process.
    package var generation: UInt64 = 0
    package var phase: Phase = .creating
    package var isPaused: Bool = false
    package var recopies: Bool = false
    /// Identifies the last request for a copy. A sink's destination stores it with the rows of that copy.
    package var recopyID: String?
    /// A sink's options before it got another `target`, until it has been copied there.
    package var formerOptions: [String: String]?
    /// Whether it has taken over from a command, whose positions a failed creation must leave.
    package var isAdopted: Bool = false
    /// The node that runs it, or has yet to stop it.
    package var node: RaftNodeID?
    /// Why it has failed, or has not yet started or been dropped.
    package var problem: String?
    /// Whether it comes from a backup, and has not been resumed. What it has in the other system still belongs to the original cluster.
    package var isRestored: Bool = false
    /// Nil unless new options are being tried.
    package var fallback: Fallback?
    /// Why the last options that were tried have not been kept.
    package var rejection: String?

    package static let countMax: Int = 200

    package init(id: String, name: String, isSource: Bool, system: String) {
        (self.id, self.name, self.isSource, self.system) = (id, name, isSource, system)
    }

    package var noun: String { isSource ? "source" : "sink" }

    /// The name of its process as a client of the node.
    package var user: String { "\(noun) \(name)" }

    /// Whether some node should run a process for it.
    package var needsProcess: Bool { phase == .dropping || !isPaused && phase != .failed }

    /// Identifies the processes that have the same work.
    package var workID: String { "\(id)/\(generation)" }

    package var creation: ObjectChange { .define(object, isReplacing: false) }

    /// Stores this definition, unless another one was stored since it was read.
    package var amendment: ObjectChange {
        var next = self
        next.revision += 1
        return .define(next.object, isReplacing: true)
    }

    package var removal: ObjectChange { .drop(.connector, name: id, isCascading: false) }

    var object: CatalogObject { CatalogObject(kind: .connector, name: id, definition: jsonText) }

    /// Ends the current process, and has another one begin with a phase.
    package mutating func restart(_ phase: Phase = .starting) {
        (self.phase, problem, generation) = (phase, nil, generation + 1)
    }

    /// Makes the present options return, unless the connector starts with the next ones.
    package mutating func beginTrial() {
        rejection = nil
        fallback =
            fallback
            ?? Fallback(
                options: options, secrets: secrets, failure: phase == .failed ? problem : nil)
    }

    /// Restores the former options if new ones are being tried, so that no untried ones remain.
    package mutating func abandonTrial(because cause: String) { _ = endTrial(because: cause) }

    /// Records that no node can run it.
    package mutating func note(obstacle: String) {
        guard !endTrial(because: obstacle) else { return }
        // The process on a silent node may survive, and only a new one reports that it is established.
        if phase == .running { restart() }
        (node, problem) = (nil, obstacle)
    }

    /// Returns whether there was a trial.
    private mutating func endTrial(because cause: String) -> Bool {
        guard phase == .starting, let former = fallback.take() else { return false }
        (options, secrets, rejection) = (former.options, former.secrets, cause)
        restart(former.failure == nil ? .starting : .failed)
        problem = former.failure
        return true
    }

    /// Records an event of its current process. The event `removed` requires its `removal` instead.
    package mutating func note(_ event: Event) {
        switch event {
        case .established: fallback = nil
        case .retrying(let message), .crashed(let message), .failed(let message):
            if endTrial(because: message) { return }
        case .recopied, .removed: break
        }
        switch event {
        case .established where phase == .creating || phase == .starting:
            (phase, problem) = (.running, nil)
        case .established, .removed: break
        case .recopied: (recopies, formerOptions) = (false, nil)
        case .retrying(let message) where phase != .running: problem = problem ?? message
        case .retrying: break
        case .crashed(let message) where phase == .running: (phase, problem) = (.starting, message)
        case .crashed(let message) where phase == .starting: problem = message
        case .crashed(let message), .failed(let message):
            // A destination that has refused a new copy can continue with the former one.
            if phase == .starting, !isSource { recopies = false }
            (phase, problem) = (phase == .dropping ? .dropping : .failed, message)
        }
    }
}
