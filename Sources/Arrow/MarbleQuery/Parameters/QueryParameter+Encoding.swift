internal import Foundation
package import MarbleArrow

extension QueryParameter {
    /// The value that a Swift program gives for a `?`, as it would come to a database in JSON.
    ///
    /// - Parameter number: its place among the parameters, from 1.
    package init(_ value: any Encodable, number: Int) throws(ArrowError) {
        let json = (try? JSONEncoder().encode(ConditionParameter(value))) ?? Data()
        switch json.first ?? 0 {
        case UInt8(ascii: "n"): self = .null
        case UInt8(ascii: "t"): self = .bool(true)
        case UInt8(ascii: "f"): self = .bool(false)
        case UInt8(ascii: "-"), UInt8(ascii: "0")...UInt8(ascii: "9"):
            self = .number(String(decoding: json, as: UTF8.self))
        case UInt8(ascii: "\""):
            guard let text = try? JSONDecoder().decode(String.self, from: json) else { fallthrough }
            self = .text(text)
        default:
            throw ArrowError(
                .invalidArgument,
                "parameter \(number) has the unsupported type \(type(of: value)); use a boolean, a number, a string, a "
                    + "date, Data, a UUID or nil")
        }
    }
}
