import MarbleFlight

@testable import MarbleSQL

extension SQLChange {
    /// Reads a statement of a database without schemas.
    init(_ sql: String, keys: (String) throws(FlightError) -> [String]?) throws(FlightError) {
        let path = SQLSearchPath()
        try self.init(SQLResolvedText(sql, path: path), path: path, keys: keys)
    }
}
