/// Words that tools write for a missing value. They are null only if the user specifies it, as `NA` is also Namibia.
enum NullMarkers {
    private static let words = ["NA", "N/A", "n/a", "#N/A", "NULL", "null", "None", "\\N", "-"]
        .map { [UInt8]($0.utf8) }

    static func contains(_ bytes: Bytes) -> Bool {
        bytes.count <= 4 && words.contains { $0.elementsEqual(bytes) }
    }
}
