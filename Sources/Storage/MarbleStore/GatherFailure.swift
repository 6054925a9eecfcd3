extension StoreError {
    static func gatherFailure(_ cause: any Error) -> StoreError {
        StoreError(.gather, "rows can't be combined into one batch", cause: cause)
    }
}

/// Runs `body`, which combines rows into one batch, and reports Arrow's errors as the store's.
func gathering<Value>(_ body: () throws -> Value) throws(StoreError) -> Value {
    do { return try body() } catch { throw .gatherFailure(error) }
}
