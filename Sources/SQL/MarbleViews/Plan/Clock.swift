/// The columns that stand for DuckDB's functions of the current time. Their names are beyond those that a plan generates.
enum Clock: Column, CaseIterable {
    case now = "marble_c900000000"
    case date = "marble_c900000001"
    case localTimestamp = "marble_c900000002"

    /// Nil for any other function or keyword.
    init?(function name: String) {
        switch name {
        case "now", "current_timestamp", "get_current_timestamp", "transaction_timestamp":
            self = .now
        case "current_date", "today": self = .date
        case "localtimestamp", "current_localtimestamp": self = .localTimestamp
        default: return nil
        }
    }

    var type: String {
        switch self {
        case .now: "TIMESTAMP WITH TIME ZONE"
        case .date: "DATE"
        case .localTimestamp: "TIMESTAMP"
        }
    }

    /// Its usual spelling.
    var function: String {
        switch self {
        case .now: "now()"
        case .date: "current_date"
        case .localTimestamp: "localtimestamp"
        }
    }
}
