/// Placeholder.
enum JSONFunctions {
    static let all: [DialectFunction] = []
}
