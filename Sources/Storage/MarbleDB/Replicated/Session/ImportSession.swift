import MarbleArrow

/// A write session in which `marble import` records its progress. Clusters store the names and the meanings of the sequence
/// numbers, so neither may change.
///
/// A generation of a table is its `created_index`. `TRUNCATE`, `DROP` and `ALTER TABLE` all end a generation, but only the last
/// keeps the rows, so the sessions also record how generations succeed each other.
package enum ImportSession: Sendable, Equatable {
    /// Its last sequence is how far a file has been imported into a generation. `copy` tells apart the files of one command that
    /// have the same content.
    case file(generation: UInt64, contentHash: UInt64, copy: UInt32)
    /// Its last sequence is the latest generation that received an import under a name × 2¹⁶ + a hash of its columns.
    case table(nameHash: UInt64)
    /// Its last sequence is the previous such generation × 2, + 1 if its columns differed. It exists only if this generation
    /// had rows before its first import.
    case predecessor(generation: UInt64)

    /// An import looks for its files in at most this many earlier generations.
    package static let ancestorCountMax: Int = 32

    /// The session that records the generations of a table's name.
    package static func ofTable(named name: String) -> ImportSession {
        .table(nameHash: name.fingerprint)
    }

    /// Nil for the name of any other session.
    init?(name: String) {
        let words = name.split(separator: " ", omittingEmptySubsequences: false)
        guard words.count >= 3, words[0] == "import" else { return nil }
        if words.count == 3, words[1] == "table", let hash = UInt64(words[2], radix: 16) {
            self = .table(nameHash: hash)
        } else if words.count == 3, words[2] == "follows", let generation = UInt64(words[1]) {
            self = .predecessor(generation: generation)
        } else if words.count == 4, let generation = UInt64(words[1]),
            let hash = UInt64(words[2], radix: 16), let copy = UInt32(words[3])
        {
            self = .file(generation: generation, contentHash: hash, copy: copy)
        } else {
            return nil
        }
        // Another spelling of the same numbers is another session.
        guard self.name == name else { return nil }
    }

    /// The name in the options of a batch.
    package var name: String {
        switch self {
        case .file(let generation, let hash, let copy):
            Self.name(ofFile: "\(String(hash, radix: 16)) \(copy)", generation: generation)
        case .table(let hash): "import table \(String(hash, radix: 16))"
        case .predecessor(let generation): "import \(generation) follows"
        }
    }

    /// The name of a file's session.
    ///
    /// - Parameter identity: the content hash in hexadecimal, a space, and the copy number.
    package static func name(ofFile identity: String, generation: UInt64) -> String {
        "import \(generation) \(identity)"
    }
}
