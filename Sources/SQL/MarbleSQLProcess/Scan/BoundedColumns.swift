package import MarbleArrow

extension ArrowSchema {
    /// The bounds of so many neighboring columns are requested together.
    private static let boundsGroupSize: Int = 32

    /// Of a column's group, those whose bounds DuckDB can use.
    func boundedColumns(near column: Int) -> [Int] {
        fields.indices.dropFirst(column - column % Self.boundsGroupSize)
            .prefix(Self.boundsGroupSize).filter { ScanColumn(fields[$0])?.hasBounds == true }
    }
}

extension SQLState.Table {
    /// The names of the first group of columns whose bounds DuckDB may request.
    package func firstBoundedColumns(of schema: ArrowSchema) -> [String] {
        guard rowCount >= NodeTable.summarizedRowCountMin, !isCountedByScan, !hasRemoteRows else {
            return []
        }
        return schema.boundedColumns(near: 0).map { schema.fields[$0].name }
    }
}
