internal import CMarbleArrowData
internal import MarbleArrow
internal import MarbleFlight

/// Places for the structs of Arrow's C data interface; what nobody has taken over is released with them.
final class CArrowSchema {
    private let pointer: UnsafeMutablePointer<MarbleCSchema> = .allocate(capacity: 1)

    init() { pointer.initialize(to: MarbleCSchema()) }

    var address: UnsafeMutableRawPointer { UnsafeMutableRawPointer(pointer) }

    deinit {
        if let release = pointer.pointee.release { release(pointer) }
        pointer.deallocate()
    }
}

final class CArrowArray {
    private let pointer: UnsafeMutablePointer<MarbleCArray> = .allocate(capacity: 1)

    init(_ rows: ArrowRecordBatch? = nil) {
        pointer.initialize(to: MarbleCArray())
        if let rows { ArrowCData.export(rows, to: address) }
    }

    /// Takes over the rows. The schema must have their memory layout.
    func batch(as schema: ArrowSchema) throws(ArrowError) -> ArrowRecordBatch {
        defer { withExtendedLifetime(self) {} }
        return try ArrowCData.importRecordBatch(from: address, schema: schema)
    }

    var address: UnsafeMutableRawPointer { UnsafeMutableRawPointer(pointer) }

    deinit {
        if let release = pointer.pointee.release { release(pointer) }
        pointer.deallocate()
    }
}

/// Evaluates an operation on Arrow data that the node or DuckDB has produced, whose failure is therefore an internal error.
func trusting<Result>(_ operation: @autoclosure () throws -> Result) throws(FlightError) -> Result {
    do { return try operation() } catch {
        throw error as? FlightError
            ?? FlightError(.internal, (error as? ArrowError)?.message ?? "\(error)", cause: error)
    }
}
