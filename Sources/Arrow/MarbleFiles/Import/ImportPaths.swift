internal import Foundation

/// The files that the arguments of an import name. A path is never a pattern.
struct ImportPaths {
    struct Entry {
        var path: String
        /// The `name=value` directories between the folder that was named and the file; nil is null.
        var partition: [(name: String, value: String?)] = []
    }

    private(set) var entries: [Entry] = []
    private(set) var notes: [String] = []

    init(_ arguments: [String]) throws {
        guard arguments.count(where: { $0 == "-" }) <= 1 else {
            throw FileError("standard input can be imported only once")
        }
        for path in arguments {
            guard path != "-", Self.isDirectory(path) else {
                entries.append(Entry(path: path))
                continue
            }
            let count = entries.count
            var skipped: [String] = []
            try add(directory: Entry(path: path), depth: 0, skipped: &skipped)
            guard entries.count > count else {
                throw FileError("\(path) contains no files to import")
            }
            if let first = skipped.first {
                notes.append(
                    "\(path): skipped \(skipped.count.counting("hidden or empty file")), such as \(first)"
                )
            }
        }
    }

    private mutating func add(directory: Entry, depth: Int, skipped: inout [String]) throws {
        guard depth < 32 else {
            throw FileError("\(directory.path) is nested too deeply; look for a cycle of links")
        }
        guard let names = try? FileManager.default.contentsOfDirectory(atPath: directory.path)
        else {
            throw FileError.system("\(directory.path) can't be read")
        }
        // Such tables keep files whose rows were deleted or replaced.
        let isIceberg = names.contains("metadata") && names.contains("data")
        guard !names.contains("_delta_log"), !names.contains(".hoodie"), !isIceberg else {
            throw FileError(
                "\(directory.path) is a Delta Lake, Hudi or Iceberg table; export it to Parquet first"
            )
        }
        for name in names.sorted() {
            var entry = directory
            entry.path += (directory.path.hasSuffix("/") ? "" : "/") + name
            let isDirectory = Self.isDirectory(entry.path)
            let pair = name.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
                .map { $0.removingPercentEncoding ?? String($0) }
            if isDirectory, pair.count == 2, !pair[0].isEmpty {
                let isNull = pair[1] == "__HIVE_DEFAULT_PARTITION__" || pair[1] == "NULL"
                entry.partition.append((pair[0], isNull ? nil : pair[1]))
            } else if name.hasPrefix(".") || name.hasPrefix("_") || Self.isEmpty(entry.path) {
                skipped.append(name)
                continue
            }
            if isDirectory {
                try add(directory: entry, depth: depth + 1, skipped: &skipped)
            } else {
                entries.append(entry)
            }
        }
    }

    /// Spark and Hadoop write a file without bytes for a partition without rows.
    private static func isEmpty(_ path: String) -> Bool {
        let attributes = try? FileManager.default.attributesOfItem(atPath: path)
        return attributes?[.type] as? FileAttributeType == .typeRegular
            && attributes?[.size] as? Int == 0
    }

    private static func isDirectory(_ path: String) -> Bool {
        var isDirectory: ObjCBool = false
        return FileManager.default.fileExists(atPath: path, isDirectory: &isDirectory)
            && isDirectory.boolValue
    }
}
