/// Has all rules, by the names of their functions and operators.
enum RuleBook {
    static let all: [String: [Rule]] = {
        var reader = RuleReader()
        for file in files {
            reader.read(file: String(decoding: file, as: UTF8.self))
        }
        return reader.rules
    }()

    /// A file can use the macros of those before it.
    private static var files: [[UInt8]] {
        [
            PackageResources.general_sql, PackageResources.numbers_sql,
            PackageResources.aggregates_sql, PackageResources.text_sql,
            PackageResources.arrays_sql, PackageResources.time_sql, PackageResources.formats_sql,
            PackageResources.json_sql,
        ]
    }

    /// These functions and operators have a rule that applies in the default dialect.
    static let additions: Set<String> = Set(
        all.filter { $0.value.contains(where: \.appliesEverywhere) }.keys)
}
