/// The two formats of values, with their codes in the protocol.
package enum ValueFormat: Int16, Sendable {
    case text = 0, binary = 1
}
