import MarbleArrow
import MarbleRaft
import NIOCore

/// Numbers the tables that sessions have written to, so that a retry can be told from a write to another table.
///
/// A table's ID changes with a rewrite, and its name with a rename. Its number here outlasts both, and ends when it is dropped, emptied or replaced.
struct SessionTargets: Sendable, Equatable {
    /// Stands for the table of a write that an earlier release has recorded.
    static let unknown: UInt64 = 0

    /// A number is the log index of the first recorded write to the table.
    private var numbers: [ExactText: UInt64] = [:]

    init() {}

    /// The number of a table to which the entry at an index has written.
    mutating func number(of table: String, writtenAt index: RaftIndex) -> UInt64 {
        if let known = numbers[table.exact] { return known }
        numbers[table.exact] = index
        return index
    }

    subscript(table: String) -> UInt64? { numbers[table.exact] }

    /// Nil if the table has been dropped, emptied or replaced.
    func name(of number: UInt64) -> String? { numbers.first { $0.value == number }?.key.text }

    mutating func rename(_ old: String, to new: String) {
        numbers[new.exact] = numbers.removeValue(forKey: old.exact)
    }

    mutating func remove(_ table: String) { numbers[table.exact] = nil }

    mutating func removeAll(where isDropped: (String) -> Bool) {
        numbers = numbers.filter { !isDropped($0.key.text) }
    }

    func write(to record: inout ByteBuffer) {
        record.writeInteger(UInt32(numbers.count), endianness: .little)
        for (name, number) in numbers.sorted(by: { $0.value < $1.value }) {
            record.writeText(name.text)
            record.writeInteger(number, endianness: .little)
        }
    }

    init(reading record: inout SnapshotRecord) throws(DatabaseError) {
        for _ in 0..<(try record.integer(UInt32.self)) {
            let name = try record.text()
            numbers[name.exact] = try record.integer(UInt64.self)
        }
    }
}
