/// What went wrong in a table's storage.
package struct StoreError: Error, Sendable, CustomStringConvertible {
    package enum Code: String, Sendable {
        /// A row that was to be inserted has a key that exists; nothing was changed.
        case keyExists
        /// Two rows that were to be inserted have the same key; nothing was changed.
        case keyRepeats
        /// A merge would have to insert a row that lacks a required value; nothing was changed.
        case keyMissing
        /// The result of a merge would exceed its limit; nothing was changed.
        case rowsTooLarge
        /// The operation needs a primary key, and the table has none.
        case noKey
        /// Rows could not be gathered into a batch; `cause` says why.
        case gather
        /// The pieces of a batch would exceed their limit; nothing was changed.
        case piecesTooLarge
        /// The disk is full. Nothing is lost, and writing files goes on once there is space.
        case noSpace
        /// A file can't be read or written.
        case inputOutput
        /// A file isn't as it was written.
        case damaged
    }

    package var code: Code
    package var message: String
    package var cause: (any Error)?
    /// Whether the damage is being repaired from other nodes, so that a retry can succeed.
    package var isTemporary: Bool = false
    /// The table file in which a read has found damage.
    package var file: String?
    /// The key that exists or repeats, as `shownKey` formats it.
    private var shownKey = ""

    package init(_ code: Code, _ message: String, cause: (any Error)? = nil) {
        self.code = code
        self.message = message
        self.cause = cause
    }

    init(_ code: Code, _ message: String, shownKey: String) {
        self.init(code, message)
        self.shownKey = shownKey
    }

    /// The same error for a piece of a batch, whose row numbers would mean nothing to the client.
    package var withoutRowNumbers: StoreError {
        switch code {
        case .keyExists: StoreError(code, "a key\(shownKey) of the batch exists already")
        case .keyRepeats: StoreError(code, "the batch has a key\(shownKey) more than once")
        default: self
        }
    }

    package var description: String {
        guard let cause else { return "\(code.rawValue): \(message)" }
        return "\(code.rawValue): \(message) (\(cause))"
    }
}
