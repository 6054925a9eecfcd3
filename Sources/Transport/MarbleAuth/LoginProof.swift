/// What a connection has logged in with, from which its current permissions follow. It contains no password.
package enum LoginProof: Sendable {
    case token(String)
    case certificate([UInt8])
    case password(user: String, fingerprint: [UInt8])
}
