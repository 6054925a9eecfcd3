/// Placeholder.
enum TextFunctions {
    static let all: [DialectFunction] = []
}
