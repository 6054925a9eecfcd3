internal import MarbleDB
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleStore
internal import Synchronization

/// What the scans of one statement have done, for `EXPLAIN ANALYZE`.
final class ScanLog: Sendable {
    private struct Entry {
        var request: ScanRequest
        var scan: TableScan?
        var keyCount: Int?
        /// Whether `scan` stands for another one with the same extent, and never runs.
        var isPlanned: Bool = false
        var remoteRowCount: Int = 0
        var remoteByteCount: Int = 0
        var holderQuery: String?
    }

    private let entries = Mutex<[Entry]>([])

    /// Longer lists of values are abbreviated.
    private static let shownParameterCountMax: Int = 20

    func add(_ scan: TableScan, for request: ScanRequest, keyCount: Int?, isPlanned: Bool = false) {
        update(request, unless: { $0.scan != nil }) {
            ($0.scan, $0.keyCount, $0.isPlanned) = (scan, keyCount, isPlanned)
        }
    }

    /// Counts what other nodes have examined and sent for a scan.
    func addRemote(
        to request: ScanRequest, rowCount: Int = 0, byteCount: Int = 0, query: String? = nil
    ) {
        update(request, unless: { _ in false }) {
            $0.remoteRowCount += rowCount
            $0.remoteByteCount += byteCount
            $0.holderQuery = query ?? $0.holderQuery
        }
    }

    /// The local and the remote part of a scan arrive in either order, and are recognized by their condition.
    private func update(
        _ request: ScanRequest, unless isTaken: (Entry) -> Bool, _ change: (inout Entry) -> Void
    ) {
        entries.withLock { entries in
            let found: Int? = entries.lastIndex {
                $0.request.table == request.table && $0.request.condition == request.condition
                    && $0.request.parameters == request.parameters && !isTaken($0)
            }
            if found == nil { entries.append(Entry(request: request)) }
            change(&entries[found ?? entries.count - 1])
        }
    }

    /// The rows that the scans of some tables have examined so far.
    func examinedRowCount(where isCounted: (_ table: String) -> Bool) -> Int {
        entries.withLock { $0 }.filter { isCounted($0.request.table) }.reduce(0) {
            $0 + ($1.scan?.rowsScanned ?? 0) + $1.remoteRowCount
        }
    }

    /// One paragraph for each scan, in the order of their start.
    var text: String {
        let paragraphs: [String] = entries.withLock { $0 }.map { entry in
            let extent: ScanExtent? = entry.isPlanned ? entry.scan?.extent : entry.scan?.extentSoFar
            let rowCount: Int = (entry.isPlanned ? extent?.rowCount : entry.scan?.rowsScanned) ?? 0
            let path: String =
                switch extent?.accessPath ?? .scan {
                case .scan: "scan"
                case .keyLookup: "key lookup"
                case .indexLookup: "index lookup"
                }
            let lines: [String?] = [
                "Table: \(entry.request.table)", "Access path: \(path)",
                "Filter: \(Self.filter(of: entry.request))", entry.keyCount.map { "Keys: \($0)" },
                "Rows examined: \(rowCount + entry.remoteRowCount)",
                "Files read: \(extent?.fileCount ?? 0)",
                "Files skipped: \(extent?.skippedFileCount ?? 0)",
                "Bytes from other nodes: \(entry.remoteByteCount)",
                entry.holderQuery.map { "Query on other nodes: \($0)" },
            ]
            return lines.compactMap(\.self).joined(separator: "\n") + "\n"
        }
        return paragraphs.isEmpty ? "No table was scanned.\n" : paragraphs.joined(separator: "\n")
    }

    private static func filter(of request: ScanRequest) -> String {
        guard let condition = request.condition else { return "none" }
        var (text, position, isQuoted): (String.UnicodeScalarView, Int, Bool) = (.init(), 0, false)
        for scalar in condition.unicodeScalars {
            if scalar == "\"" { isQuoted.toggle() }
            guard scalar == "?", !isQuoted, position < request.parameters.count,
                case .text(let value) = request.parameters[position]
            else {
                text.append(scalar)
                continue
            }
            position += 1
            guard position <= shownParameterCountMax else {
                return String(text) + "… (\(request.parameters.count) values)"
            }
            text.append(contentsOf: value.sqlText.unicodeScalars)
        }
        return String(text)
    }
}
