internal import MarbleArrow

/// The threads and the memory with which a server reads a client's text. A command has no such limits.
package struct ReadingResources: Sendable {
    @TaskLocal static var current: ReadingResources?

    /// The memory of a column's profile, including the copies that merging makes.
    static let profileByteCount: Int = 4 << 10

    let executor: any TaskExecutor
    private let reserve: @Sendable (Int) -> Bool

    /// - Parameter reserve: receives a size before it is allocated. If it returns false, the reading fails.
    package init(executor: any TaskExecutor, reserve: @escaping @Sendable (Int) -> Bool) {
        (self.executor, self.reserve) = (executor, reserve)
    }

    /// Runs `body`, and the tasks that it starts for parsing, with these resources.
    package func run<Result: Sendable>(_ body: @Sendable () async throws -> Result) async throws
        -> Result
    {
        try await withTaskExecutorPreference(executor) {
            try await Self.$current.withValue(self) { try await body() }
        }
    }

    /// Reserves the memory of `count` values.
    static func reserve(_ count: @autoclosure () -> Int, times byteCount: Int = 1) throws(ValueFlaw)
    {
        guard let current, !current.reserve(product(count(), byteCount)) else { return }
        throw ValueFlaw(message: "needs more memory than is available")
    }

    /// The bytes that every value of a type takes, even a null. A short text can therefore become a large column.
    static func slotByteCount(of type: ArrowType) -> Int {
        switch type.valueType {
        case .struct, .union: type.valueType.children.reduce(1) { $0 + slotByteCount(of: $1.type) }
        case .fixedSizeList(let item, let size): 1 + product(size, slotByteCount(of: item.type))
        case .bool, .null: 1
        case let other: other.byteWidth ?? 8
        }
    }

    /// Saturates far above any budget, and far enough below `Int.max` for sums.
    private static func product(_ left: Int, _ right: Int) -> Int {
        Int(min(Double(left) * Double(right), 0x1p40))
    }
}
