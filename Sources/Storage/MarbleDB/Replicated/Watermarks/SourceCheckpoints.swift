import MarbleJSON
import NIOCore

/// Finds the sources that write a table, by their positions (`docs/formats/sources.md`).
///
/// A source may be stopped or behind when its target gets a watermark, and has then set no bound yet.
struct SourceCheckpoints {
    let positions: NamedPositions

    private static let suffix: String = ".source"
    fileprivate static let boundSuffix: String = ".watermark"

    /// Nil for any other position than a checkpoint.
    static func boundName(ofCheckpoint name: String) -> String? {
        name.utf8.reversed().starts(with: suffix.utf8.reversed()) ? name + boundSuffix : nil
    }

    /// The names of the bounds of a table's sources.
    func boundNames(of table: String) -> [String] {
        positions.sorted.compactMap { position in
            Self.boundName(ofCheckpoint: position.name).flatMap {
                targets(of: position).contains(table) ? $0 : nil
            }
        }
    }

    /// The tables that any source writes.
    var targets: Set<String> {
        Set(positions.named { Self.boundName(ofCheckpoint: $0) != nil }.flatMap(targets(of:)))
    }

    /// The tables that a source writes.
    func targets(ofSource name: String) -> [String] {
        positions[name + Self.suffix].map(targets(of:)) ?? []
    }

    /// Whether a value has the members of PostgreSQL's or Kafka's checkpoint. Any client can choose a checkpoint's name.
    fileprivate static func isCheckpoint(_ value: String) -> Bool {
        guard let members = json(value) else { return false }
        return [["upstream", "publication", "slot"], ["topic", "table", "partitions"]].contains {
            $0.allSatisfy { members[$0] != nil }
        }
    }

    private static func json(_ text: String) -> JSONValue? {
        try? JSONValue(parsing: ByteBuffer(string: text), subject: "a checkpoint")
    }

    private func targets(of checkpoint: NamedPositions.Position) -> [String] {
        if let table = Self.json(checkpoint.value)?["table"]?.stringValue { return [table] }
        var (text, count) = ("", 0)
        while let page = positions[
            checkpoint.name + "_tables" + (count == 0 ? "" : "_\(count + 1)")]
        {
            (text, count) = (text + page.value, count + 1)
        }
        return (Self.json(text)?.arrayValue ?? []).compactMap { record in
            guard record["leftIndex"] == nil, let schema = record["name"]?["schema"]?.stringValue,
                let table = record["name"]?["table"]?.stringValue
            else { return nil }
            return schema == "main" ? table : "\(schema).\(table)"
        }
    }
}

extension NamedPositions {
    /// The bound in a position. A source that has set none holds its tables back entirely.
    func bound(named name: String) -> WatermarkBound? {
        if let own = self[name].flatMap({ WatermarkBound(value: $0.value) }) { return own }
        let checkpoint = String(
            decoding: name.utf8.dropLast(SourceCheckpoints.boundSuffix.utf8.count), as: UTF8.self)
        guard SourceCheckpoints.boundName(ofCheckpoint: checkpoint) == name,
            let stored = self[checkpoint], SourceCheckpoints.isCheckpoint(stored.value)
        else { return nil }
        return WatermarkBound(
            CommitTime(microseconds: .min), detail: "its source has yet to report")
    }
}
