import MarbleDB

/// Describes what the first start of a restored cluster deletes, and how to prevent that.
struct ExpiryNotice {
    let tables: [RestoredDatabase.TableExpiry]
    let isSuspended: Bool

    private static let listedCountMax: Int = 20

    /// Empty if nothing expires, and expiry is not suspended.
    var lines: [String] {
        guard isSuspended || !tables.isEmpty else { return [] }
        let affected = tables.filter(Self.losesData).sorted {
            ($1.expiredRowCount, $0.table) < ($0.expiredRowCount, $1.table)
        }
        let listed = affected + tables.filter { !Self.losesData($0) }
        var lines: [String] = listed.prefix(Self.listedCountMax).map(Self.line)
        let others = listed.dropFirst(Self.listedCountMax)
        if !others.isEmpty {
            let rowCount: Int = others.reduce(0) { $0 + $1.expiredRowCount }
            lines.append("other tables: \(others.count), with \(rowCount) expired rows")
        }
        let advice: String =
            isSuspended
            ? "expiry is suspended: the cluster keeps expired rows and changes until you run marble store resume-expiry"
            : "warning: the node deletes expired rows and changes within seconds of its start, by the current time; to keep them, first run this command again with --suspend-expiry"
        return lines + [advice]
    }

    private static func losesData(_ table: RestoredDatabase.TableExpiry) -> Bool {
        table.expiredRowCount > 0 || table.hasExpiredChanges
    }

    private static func line(_ table: RestoredDatabase.TableExpiry) -> String {
        var parts: [String] = []
        if let retention = table.retention {
            parts.append(
                "\(table.expiredRowCount) of \(table.rowCount) rows have expired (retention: \(retention))"
            )
        }
        if table.hasExpiredChanges { parts.append("stored changes have expired (keep_changes)") }
        return "table \"\(table.table)\": \(parts.joined(separator: "; "))"
    }
}
