/// A value that is replicated across nodes by applying the same commands in the same order on each
/// node.
///
/// ```swift
/// struct KeyValues: ReplicatedState {
///     enum Command: Codable {
///         case set(String, to: String)
///         case remove(String)
///     }
///     var values: [String: String] = [:]
///
///     /// Returns the value that was there.
///     mutating func apply(_ command: Command) -> String? {
///         switch command {
///         case .set(let key, let value): values.updateValue(value, forKey: key)
///         case .remove(let key): values.removeValue(forKey: key)
///         }
///     }
/// }
/// ```
/// A ``Replica`` is a node that holds such a state. Snapshots use the state's `Codable`
/// representation.
public protocol ReplicatedState: Codable, Sendable {
    /// The type of the commands that change the state.
    associatedtype Command: Codable & Sendable
    /// The type of the result that is returned to a command's proposer.
    associatedtype Outcome: Codable & Sendable

    /// Applies a command to the state.
    ///
    /// This method must be deterministic: the same commands must produce the same state on every
    /// node. It must not depend on anything else, such as the time, random numbers, or dictionary
    /// order. Put such values in the command instead.
    mutating func apply(_ command: Command) -> Outcome
}
