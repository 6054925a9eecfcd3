internal import MarbleArrow
internal import MarbleDB

extension ArrowSchema {
    /// The schema that precedes the rows of a read.
    ///
    /// It omits the retention, because a table that is created from the rows, such as an archive, would inherit it and lose them.
    /// It also omits the constraints of columns that the read leaves out.
    var forRows: ArrowSchema {
        let schema: ArrowSchema = TableConstraints.restricting(withCurrentPandasMetadata)
        guard schema.metadata[TableOptions.Name.retention.metadataKey] != nil else { return schema }
        var metadata: ArrowMetadata = schema.metadata
        for name in [TableOptions.Name.retention, .retentionColumn] {
            metadata[name.metadataKey] = nil
        }
        return ArrowSchema(schema.fields, metadata: metadata)
    }
}
