internal import Foundation

/// A format that can be imported and exported.
package enum FileFormat: String, CaseIterable, Sendable {
    case csv, tsv, json, parquet, arrow, arrows

    private static let supported = "CSV, TSV, JSON, Parquet and Arrow are supported"
    private static let spreadsheet = "a spreadsheet or zip archive"
    private static let saveAsCSV = "save the sheet as \"CSV UTF-8\", or unpack the archive"

    /// The signatures of formats that people try to import.
    private static let foreign: [(signature: [UInt8], name: String, remedy: String)] = [
        (Array("PK\u{3}\u{4}".utf8), spreadsheet + " (.xlsx, .ods, .zip)", saveAsCSV),
        ([0xD0, 0xCF, 0x11, 0xE0], "an Excel workbook (.xls)", "save the sheet as \"CSV UTF-8\""),
        (Array("BZh91AY".utf8), "compressed with bzip2", "decompress it with bunzip2"),
        ([0xFD, 0x37, 0x7A, 0x58], "compressed with xz", "decompress it with unxz"),
        ([0x04, 0x22, 0x4D, 0x18], "compressed with lz4", "decompress it with unlz4"),
        (Array("Obj\u{1}".utf8), "an Avro file", "convert it to Parquet"),
        (Array("SQLite format 3\0".utf8), "an SQLite database", "export its tables as CSV"),
        (Array("%PDF-".utf8), "a PDF document", "obtain the data as CSV"),
        (Array("<?xml".utf8), "an XML document", "convert it to CSV or JSON"),
        (Array("<!DOCTYPE".utf8), "a web page", "download the data file itself"),
        (Array("<!doctype".utf8), "a web page", "download the data file itself"),
        (Array("<html".utf8), "a web page", "download the data file itself"),
    ]

    var isText: Bool { self == .csv || self == .tsv || self == .json }

    private init?(extension name: String) {
        switch name {
        case "csv": self = .csv
        case "tsv", "tab": self = .tsv
        case "json", "jsonl", "ndjson": self = .json
        case "parquet", "parq", "pq": self = .parquet
        case "arrow", "feather", "ipc": self = .arrow
        case "arrows": self = .arrows
        default: return nil
        }
    }

    /// The extension that indicates the format, and the compression that follows it.
    static func suffixes(of path: String) -> (format: String, compression: FileCompression?) {
        var parts = (path.split(separator: "/").last ?? "").lowercased().split(separator: ".")
            .dropFirst().map(String.init)
        let compression = parts.last.flatMap(FileCompression.init(extension:))
        if compression != nil { parts.removeLast() }
        return (parts.last ?? "", compression)
    }

    /// The format of a file to import. A binary signature takes precedence over the name, and the name over the text.
    ///
    /// - Parameter head: the first bytes, decompressed.
    init(reading name: String, head: [UInt8]) throws {
        let named = FileFormat(extension: Self.suffixes(of: name).format)
        let isWide = TextEncoding(head: head).map { $0 != .utf8 } ?? false
        let controlCount = head.count { $0 < 0x20 && !(9...13).contains($0) && $0 < 0x1A }
        if let known = Self.foreign.first(where: { head.starts(with: $0.signature) }) {
            throw FileError("\(name) is \(known.name), which can't be imported; \(known.remedy)")
        } else if head.starts(with: "PAR1".utf8), controlCount > 0 {
            self = .parquet
        } else if head.starts(with: "ARROW1\0".utf8) {
            self = .arrow
        } else if head.starts(with: [0xFF, 0xFF, 0xFF, 0xFF]) {
            self = .arrows
        } else if let named {
            self = named
        } else if !isWide, controlCount * 50 > head.count {
            throw FileError("\(name) has an unknown binary format; \(Self.supported)")
        } else {
            self = Self.beginsJSON(head) ? .json : .csv
        }
    }

    /// Whether both the name and the first bytes of a file indicate JSON.
    static func isJSON(name: String, head: [UInt8]) -> Bool {
        FileFormat(extension: suffixes(of: name).format) == .json && beginsJSON(head)
    }

    private static func beginsJSON(_ head: [UInt8]) -> Bool {
        let start = head.filter { $0 > 0x20 && $0 < 0x7F }.prefix(2)
        return ["{\"", "{}", "[{", "[]"].contains(String(decoding: start, as: UTF8.self))
    }

    /// The format that the name of a file to export indicates; CSV if it indicates none.
    package init(writing path: String) throws {
        let name = Self.suffixes(of: path).format
        if let named = FileFormat(extension: name) {
            guard named.isText || Self.suffixes(of: path).compression == nil else {
                throw FileError(
                    "\(path): only CSV and JSON files can be compressed; remove the suffix")
            }
            self = named
        } else if ["", "txt", "text", "dat", "out", "tmp"].contains(name) {
            self = .csv
        } else {
            throw FileError(
                "\(path): files of type .\(name) can't be exported (\(Self.supported)); "
                    + "use a name such as rows.csv, or specify --format")
        }
    }
}
