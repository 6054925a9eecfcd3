import MarbleArrow
import Testing

/// Strings are equal by their bytes, however alike they look.
@Suite struct ArrowExactStringTests {
    private let strings = ["caf\u{E9}", "cafe\u{301}"]

    @Test func `values with composed and decomposed accents differ`() {
        #expect(Set(strings.map { ArrowValue.list([.text($0)]) }).count == 2)
    }

    @Test func `a dictionary keeps both`() {
        let builder = ArrowColumnBuilder(.dictionary(of: .utf8, index: .int32))
        for string in strings { builder.append(.text(string)) }
        let column = builder.finish()
        for (row, string) in strings.enumerated() {
            guard case .text(let found) = column.value(at: row) else { return #expect(Bool(false)) }
            #expect(Array(found.utf8) == Array(string.utf8))
        }
    }
}
