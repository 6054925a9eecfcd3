internal import CMarbleArrowData

/// Zero-copy exchange of arrays with other libraries in the same process ("The Arrow C data
/// interface", version 1.0 and later).
///
/// Each address points to one of the specification's C structs, `ArrowSchema` or `ArrowArray`,
/// regardless of which header declares it. Exporting initializes the struct, and the consumer calls
/// its `release` callback. Importing an array moves it: the struct is marked as released, and the
/// memory is released when the last reference to it is gone. Importing a schema copies it, and the
/// producer keeps ownership.
///
/// The producer's pointers are trusted. Offsets, strings and counts are validated as if they came
/// from a file.
public enum ArrowCData {
    /// Exports a schema and its metadata to the struct at `address`.
    public static func export(_ schema: ArrowSchema, to address: UnsafeMutableRawPointer) {
        ArrowCSchemaExport.fill(
            address.assumingMemoryBound(to: MarbleCSchema.self),
            ArrowField("", .struct(schema.fields), nullable: false, metadata: schema.metadata))
    }

    /// Exports a field to the struct at `address`.
    public static func export(_ field: ArrowField, to address: UnsafeMutableRawPointer) {
        ArrowCSchemaExport.fill(address.assumingMemoryBound(to: MarbleCSchema.self), field)
    }

    /// Exports an array to the struct at `address`. Its memory remains valid until it is released.
    public static func export(_ array: ArrowArray, to address: UnsafeMutableRawPointer) {
        ArrowCArrayExport.fill(address.assumingMemoryBound(to: MarbleCArray.self), array)
    }

    /// Exports a batch, as a struct array, to the struct at `address`.
    public static func export(_ batch: ArrowRecordBatch, to address: UnsafeMutableRawPointer) {
        ArrowCArrayExport.fill(address.assumingMemoryBound(to: MarbleCArray.self), batch)
    }

    /// Imports the schema of a batch. Throws `unsupportedType`, naming the column, for an unknown
    /// format string, and `invalidArgument` if the struct does not describe a batch or has been
    /// released.
    public static func importSchema(
        from address: UnsafeMutableRawPointer
    ) throws(ArrowError) -> ArrowSchema {
        try ArrowCSchemaImport.schema(
            address.assumingMemoryBound(to: MarbleCSchema.self).pointee)
    }

    /// Imports a field. Throws the same errors as `importSchema`.
    public static func importField(
        from address: UnsafeMutableRawPointer
    ) throws(ArrowError) -> ArrowField {
        try ArrowCSchemaImport.field(
            address.assumingMemoryBound(to: MarbleCSchema.self).pointee)
    }

    /// Imports an array of the given type. If the array does not match the type, releases it and
    /// throws `malformed`.
    public static func importArray(
        from address: UnsafeMutableRawPointer, type: ArrowType
    ) throws(ArrowError) -> ArrowArray {
        try ArrowCArrayImport(moving: address.assumingMemoryBound(to: MarbleCArray.self))
            .imported(type: type)
    }

    /// Imports a batch with the given schema. Throws the same errors as `importArray`.
    public static func importRecordBatch(
        from address: UnsafeMutableRawPointer, schema: ArrowSchema
    ) throws(ArrowError) -> ArrowRecordBatch {
        try ArrowCArrayImport(moving: address.assumingMemoryBound(to: MarbleCArray.self))
            .batch(schema)
    }
}
