/// Placeholder.
enum TimeFunctions {
    static let all: [DialectFunction] = []
}
