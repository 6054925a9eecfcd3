package import MarblePostgresValues

/// A scalar function that the rules of the dialect `postgresql` call, because SQL can't express it.
///
/// Views and checks store these calls, so a released function must keep its name, parameters and results.
package struct DialectFunction: Sendable {
    package enum Kind: Sendable { case text, integer, float, boolean }

    package enum Result {
        case null
        /// The function has written the text, which must be valid UTF-8.
        case text
        case integer(Int64)
        case float(Double)
        case boolean(Bool)
    }

    /// Computes the result for one row. It is not called if an argument is null.
    package typealias Body = (Arguments, _ text: inout ValueWriter) throws -> Result

    /// The values of one row. They are valid only during the call.
    package struct Arguments {
        private let values: UnsafeMutableBufferPointer<UnsafeRawBufferPointer>

        package init(values: UnsafeMutableBufferPointer<UnsafeRawBufferPointer>) {
            self.values = values
        }

        func bytes(_ index: Int) -> UnsafeRawBufferPointer { values[index] }
        func string(_ index: Int) -> String { String(decoding: values[index], as: UTF8.self) }
        func integer(_ index: Int) -> Int64 { values[index].loadUnaligned(as: Int64.self) }
        func float(_ index: Int) -> Double { values[index].loadUnaligned(as: Double.self) }
        func boolean(_ index: Int) -> Bool { values[index][0] != 0 }
    }

    /// In SQL, this follows the prefix `marble_pg_`.
    package let name: String
    package let parameters: [Kind]
    package let result: Kind
    /// It is called for each batch of rows, so a body can keep state such as a parsed format.
    package let makeBody: @Sendable () -> Body

    package static let prefix: String = "marble_pg_"

    package static let all: [DialectFunction] =
        NumberFunctions.all + TextFunctions.all + TimeFunctions.all + FormatFunctions.all
        + JSONFunctions.all

    init(
        _ name: String, _ parameters: [Kind], _ result: Kind,
        makeBody: @escaping @Sendable () -> Body
    ) {
        (self.name, self.parameters, self.result) = (name, parameters, result)
        self.makeBody = makeBody
    }

    /// Creates a function without state.
    init(
        _ name: String, _ parameters: [Kind], _ result: Kind,
        body: @escaping @Sendable (Arguments, _ text: inout ValueWriter) throws -> Result
    ) {
        self.init(name, parameters, result, makeBody: { body })
    }
}

/// The error of a function, which fails its statement.
package struct FunctionError: Error {
    package let message: String

    init(_ message: String) { self.message = message }
}
