internal import MarblePostgresValues

/// Writes the results of the functions for strings.
extension ValueWriter {
    private static let resultByteCountMax: Int = 1 << 28

    /// Fails if a result that can outgrow its arguments has become too long.
    func checkLength(adding length: Int = 0) throws {
        guard length <= Self.resultByteCountMax - count else {
            throw FunctionError("the resulting string is too long (limit 256 MiB)")
        }
    }

    mutating func write(scalars: some Sequence<Unicode.Scalar>) {
        for scalar in scalars {
            if scalar.isASCII {
                write(binary: UInt8(truncatingIfNeeded: scalar.value))
            } else {
                UTF8.encode(scalar) { write(binary: $0) }
            }
        }
    }

    /// Writes an array of JSON, which a rule casts to a list.
    mutating func write<Item>(list: [Item], item: (Item, inout ValueWriter) throws -> Void) throws {
        write("[")
        for index in list.indices {
            if index > 0 { write(",") }
            try item(list[index], &self)
            try checkLength()
        }
        write("]")
    }

    /// Writes a string or null as an item of such an array.
    mutating func write(item: (some Sequence<Unicode.Scalar>)?) {
        guard let item else { return write("null") }
        write("\"")
        for scalar in item {
            if scalar.value < 0x20 || scalar == "\"" || scalar == "\\" {
                write(#"\u00"#)
                withUnsafeBytes(of: UInt8(scalar.value)) { write(hexadecimal: $0) }
            } else {
                write(scalars: CollectionOfOne(scalar))
            }
        }
        write("\"")
    }
}
