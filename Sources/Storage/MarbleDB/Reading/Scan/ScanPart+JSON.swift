import MarbleArrow
import MarbleJSON
import MarbleStore

/// In tickets of flights with several endpoints: `"keys": [from, below]`, as hexadecimal digits or null, or
/// `"rows": [from, below]`.
extension ScanPart {
    /// Nil if neither is there.
    init?(keys: JSONValue?, rows: JSONValue?) throws(DatabaseError) {
        switch (keys, rows) {
        case (nil, nil): return nil
        case (.array(let bounds)?, nil) where bounds.count == 2:
            self = .keys(from: try Self.key(bounds[0]), below: try Self.key(bounds[1]))
        case (nil, .array(let bounds)?) where bounds.count == 2:
            guard let from = bounds[0].integerValue, let below = bounds[1].integerValue,
                from >= 0, from <= below
            else { throw Self.misfit }
            self = .rows(Int(from)..<Int(below))
        default: throw Self.misfit
        }
    }

    private static func key(_ bound: JSONValue) throws(DatabaseError) -> [UInt8]? {
        if case .null = bound { return nil }
        guard let text = bound.stringValue, let bytes = BinaryText.bytes(hexadecimal: text) else {
            throw misfit
        }
        return bytes
    }

    static var misfit: DatabaseError {
        DatabaseError(
            .invalidArgument,
            "\"keys\" and \"rows\" are set by get_flight_info, whose tickets must be sent unchanged"
        )
    }

    /// The ticket's member.
    var json: String {
        switch self {
        case .keys(let from, let below):
            let bounds = [from, below].map { bytes in
                bytes.map { JSONValue.quoted(BinaryText.hexadecimal($0)) } ?? "null"
            }
            return "\"keys\": [\(bounds.joined(separator: ", "))]"
        case .rows(let rows): return "\"rows\": [\(rows.lowerBound), \(rows.upperBound)]"
        }
    }
}
