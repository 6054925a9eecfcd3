/// A condition that all rows of a partition meet, in SQL that means the same in PostgreSQL and in MarbleDB.
struct PartitionBound: Codable, Equatable, Sendable {
    /// One level of partitioning by a single column, as the catalog describes it.
    struct Level: Decodable, Equatable, Sendable {
        var column: String
        var type: UInt32
        /// The clause `FOR VALUES`.
        var clause: String
    }

    var column: String
    var condition: String

    /// The integers, `date`, `timestamp`, `timestamptz` and `uuid`.
    private static let orderedTypes: Set<UInt32> = [20, 21, 23, 1082, 1114, 1184, 2950]
    /// The order of `text` and `varchar` depends on a collation.
    private static let stringTypes: Set<UInt32> = [25, 1043]

    /// Nil for hashes, a default partition, and other types.
    init?(_ level: Level) {
        let (name, isOrdered) = (level.column.identifier, Self.orderedTypes.contains(level.type))
        func isPortable(_ value: Substring) -> Bool {
            !isOrdered
                || value.wholeMatch(
                    of: /'?-?\d+'?|'\d{4}-\d\d-\d\d(?: [\d:.]+(?:\+00)?)?'|'[\da-f-]{36}'/) != nil
        }
        var terms: [String] = []
        if isOrdered,
            let range = level.clause.wholeMatch(of: /FOR VALUES FROM \((.+)\) TO \((.+)\)/)
        {
            for (sign, value) in [(">=", range.1), ("<", range.2)]
            where !["MINVALUE", "MAXVALUE"].contains(value) {
                guard isPortable(value) else { return nil }
                terms.append("\(name) \(sign) \(value)")
            }
        } else if isOrdered || Self.stringTypes.contains(level.type),
            let list = level.clause.wholeMatch(
                of: /FOR VALUES IN \((.+)\)/.matchingSemantics(.unicodeScalar))
        {
            let values = list.1.matches(
                of: /(?:'[^']*')+|NULL|\d+/.matchingSemantics(.unicodeScalar)
            ).map(\.0)
            guard values.joined(separator: ", ") == list.1,
                values.allSatisfy({ $0 == "NULL" || isPortable($0) })
            else { return nil }
            terms.append(
                "(\(name) IN (\(list.1))\(values.contains("NULL") ? " OR \(name) IS NULL" : ""))")
        }
        guard !terms.isEmpty else { return nil }
        (column, condition) = (level.column, terms.joined(separator: " AND "))
    }
}
