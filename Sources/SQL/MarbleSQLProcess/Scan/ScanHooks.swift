internal import CMarbleDuckDB
internal import Foundation
internal import MarbleArrow
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleQuery
internal import NIOCore

/// Connects `marble_scan` to DuckDB's optimizer, through the library in `Native/duckdb-scans`.
enum ScanHooks {
    private typealias ErrorSlot = UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>?

    /// Nil if there is none for the loaded DuckDB. It never changes.
    nonisolated(unsafe) private static let library: UnsafePointer<marble_scan_hooks_library>? =
        marble_duckdb_load_scan_hooks()

    /// To be read only after DuckDB has been loaded.
    static var areAvailable: Bool { library != nil }

    /// Nodes exchange queries only if this is the same, because the states of aggregates can change with either part.
    static var version: String {
        library.map {
            "\(String(cString: $0.pointee.duckdb_version))/\(MARBLE_HOLDER_QUERY_VERSION)"
        } ?? ""
    }

    /// The next chunk of a result, which the caller destroys; nil at its end, or after an error.
    static func fetchChunk(_ result: inout duckdb_result) -> duckdb_data_chunk? {
        guard let library else { return duckdb.fetch_chunk(result) }
        return OpaquePointer(library.pointee.fetch_chunk(&result))
    }

    /// Creates a temporary view of a source without binding its scan. Returns false if that needs a statement.
    static func createView(_ name: String, of source: Int64, on connection: SQLConnection)
        throws(FlightError) -> Bool
    {
        guard let library, !name.utf8.contains(0) else { return false }
        var lacksMemory = false
        let isCreated = library.pointee.create_view(
            UnsafeMutableRawPointer(connection.handle), name, SQLScanFunction.name, source,
            &lacksMemory)
        // DuckDB may then have kept a part of the view, with which a statement would conflict.
        guard !lacksMemory else {
            throw FlightError(
                .resourceExhausted, "Out of Memory Error: failed to open a table",
                reason: .outOfMemory
            ).namingMemorySettings
        }
        return isCreated
    }

    /// Returns false if that needs a statement.
    static func beginReadOnly(on connection: SQLConnection) -> Bool {
        library?.pointee.begin_read_only(UnsafeMutableRawPointer(connection.handle)) ?? false
    }

    /// The kind of a parsed statement that `execute` accepts; nil if it must be prepared.
    static func executableKind(of parsed: duckdb_extracted_statements?) -> Int32? {
        let kind = library?.pointee.executable_type(UnsafeMutableRawPointer(parsed))
        return kind == 0 ? nil : kind
    }

    /// Plans and starts a parsed statement. Returns false if the result has an error.
    static func execute(
        _ parsed: duckdb_extracted_statements?, on connection: SQLConnection,
        into result: inout duckdb_result
    ) -> Bool {
        guard let library else { preconditionFailure("without hooks, all statements are prepared") }
        return library.pointee.execute(
            UnsafeMutableRawPointer(connection.handle), UnsafeMutableRawPointer(parsed), &result)
    }

    /// Returns false if the statement's plan must not run again.
    static func releaseExecution(
        of statement: duckdb_prepared_statement?, on connection: SQLConnection
    ) -> Bool {
        library?.pointee.release_execution(
            UnsafeMutableRawPointer(connection.handle), UnsafeMutableRawPointer(statement)) ?? false
    }

    /// Returns whether that has succeeded.
    static func install(_ function: duckdb_table_function?, on connection: SQLConnection) -> Bool {
        var callbacks = marble_scan_callbacks()
        callbacks.describe = { $1?.pointee = ScanHooks.info(ScanHooks.object($0)) }
        callbacks.is_uuid = {
            (ScanHooks.object($0) as SQLScanBinding).source.schema.fields[Int($1)].declaredType
                == .uuid
        }
        callbacks.bounds = {
            ScanHooks.bounds(ScanHooks.object($0), Int($1), isExact: $2, into: $3)
        }
        callbacks.begin = { binding, plan, cutoff, context, error in
            ScanHooks.retained(error) { () throws(FlightError) in
                try SQLScan(
                    ScanHooks.object(binding),
                    plan: ScanPlan(
                        json: ScanHooks.bytes(plan),
                        cutoff: Cutoff(read: cutoff, context: context).value))
            }
        }
        callbacks.join = { scan, error in
            ScanHooks.retained(error) { SQLScanReader(ScanHooks.object(scan)) }
        }
        callbacks.advance = { reader, error in
            ScanHooks.reporting(to: error) { () throws(FlightError) in
                UInt64(try (ScanHooks.object(reader) as SQLScanReader).advance())
            } ?? 0
        }
        callbacks.fill = { reader, column, vector, error in
            ScanHooks.reporting(to: error) { () throws(FlightError) in
                try (ScanHooks.object(reader) as SQLScanReader).fill(
                    OpaquePointer(vector), with: Int(column))
            }
        }
        callbacks.convert = { reader, column, error in
            ScanHooks.reporting(to: error) { () throws(FlightError) in
                UnsafeMutableRawPointer(
                    try (ScanHooks.object(reader) as SQLScanReader).convert(Int(column)))
            } ?? nil
        }
        callbacks.release = {
            if let object = $0 { Unmanaged<AnyObject>.fromOpaque(object).release() }
        }
        return library?.pointee.install(
            UnsafeMutableRawPointer(connection.handle), UnsafeMutableRawPointer(function),
            &callbacks)
            ?? false
    }

    private static func info(_ binding: SQLScanBinding) -> marble_table_info {
        let table: NodeTable? = binding.source as? NodeTable
        let traits: SQLTableTraits =
            table?.traits ?? (binding.source as? TableSlot)?.traits
            ?? SQLTableTraits(estimatedRowCount: binding.source.rowCount)
        return marble_table_info(
            name: binding.name.withUnsafeBytes {
                $0.baseAddress?.assumingMemoryBound(to: CChar.self)
            },
            row_count: UInt64(traits.estimatedRowCount), key_count_max: UInt64(traits.keyCountMax),
            is_row_count_exact: table?.isCountedByScan == false
                && traits.estimatedRowCount == table?.rowCount,
            has_bounds: traits.hasBounds && traits.estimatedRowCount == table?.rowCount,
            has_holders: traits.hasHolders, is_reusable: traits.isReusable)
    }

    private static func bounds(
        _ binding: SQLScanBinding, _ column: Int, isExact: Bool,
        into target: UnsafeMutablePointer<marble_column_bounds>?
    ) -> Bool {
        guard let bounds = (binding.source as? NodeTable)?.bounds(of: column, isExact: isExact)
        else { return false }
        let (minimum, maximum): (Int128, Int128) = (bounds.minimum ?? 0, bounds.maximum ?? 0)
        target?.pointee = marble_column_bounds(
            minimum_low: UInt64(truncatingIfNeeded: minimum),
            maximum_low: UInt64(truncatingIfNeeded: maximum), minimum_high: Int64(minimum >> 64),
            maximum_high: Int64(maximum >> 64),
            length_max: UInt32(clamping: bounds.lengthMax ?? .max),
            distinct_count: UInt32(clamping: bounds.distinctCount ?? 0),
            has_values: bounds.minimum != nil,
            has_nulls: bounds.hasNulls)
        return true
    }

    /// The moving bound of a top-N.
    private struct Cutoff: @unchecked Sendable {
        // Sendable: the library locks the bound, and keeps the context alive as long as the scan.

        let read: marble_scan_cutoff?
        let context: UnsafeMutableRawPointer?

        @Sendable func value() -> ScanValue? {
            guard let json = read?(context) else { return nil }
            defer { free(json) }
            return (try? JSONValue(parsing: bytes(json), subject: "the cutoff"))
                .flatMap(ScanValue.init(constant:))
        }
    }

    private static func bytes(_ text: UnsafePointer<CChar>?) -> ByteBuffer {
        ByteBuffer(bytes: UnsafeRawBufferPointer(start: text, count: text.map { strlen($0) } ?? 0))
    }

    private static func object<Object: AnyObject>(_ pointer: UnsafeMutableRawPointer?) -> Object {
        guard let pointer else { preconditionFailure("the scan hooks passed no \(Object.self)") }
        return Unmanaged<Object>.fromOpaque(pointer).takeUnretainedValue()
    }

    private static func retained(_ slot: ErrorSlot, _ make: () throws(FlightError) -> AnyObject)
        -> UnsafeMutableRawPointer?
    {
        reporting(to: slot, make).map { Unmanaged.passRetained($0).toOpaque() }
    }

    @discardableResult
    private static func reporting<Result>(
        to slot: ErrorSlot, _ body: () throws(FlightError) -> Result
    ) -> Result? {
        do throws(FlightError) { return try body() } catch {
            slot?.pointee = strdup(error.message)
            return nil
        }
    }
}
