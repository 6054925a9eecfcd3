package import NIOCore

/// The value of a statement's parameter, as a client has sent it.
package struct ParameterValue: Sendable {
    /// Nil for a null.
    package let bytes: ByteBuffer?
    package let format: ValueFormat

    package init(bytes: ByteBuffer?, format: ValueFormat) {
        (self.bytes, self.format) = (bytes, format)
    }
}
