/// Placeholder.
enum FormatFunctions {
    static let all: [DialectFunction] = []
}
