package import MarbleQuery

/// A `CREATE`, `ALTER` or `DROP SEQUENCE`.
package struct SQLSequenceChange: Sendable, Equatable {
    package enum Action: Sendable, Equatable {
        case create(SequenceDefinition, isReplacing: Bool)
        /// Nil stands for the start value.
        case restart(Int64?)
        case drop(isCascading: Bool)
    }

    /// The stored name.
    package var name: String
    package var action: Action
    /// `IF NOT EXISTS` or `IF EXISTS`.
    package var isConditional: Bool

    package var creates: Bool { if case .create = action { true } else { false } }
    var isReplacing: Bool { if case .create(_, true) = action { true } else { false } }
}
