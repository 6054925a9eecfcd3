import MarbleArrow

/// The options that determine a table's watermark (`docs/usage/watermarks.md`).
package struct WatermarkRule: Sendable, Equatable {
    /// A timestamp column, which has the event time.
    package var column: String
    /// How far the watermark stays behind the highest event time.
    package var delay: Duration
    /// A row that is further ahead of its commit's time doesn't advance the watermark.
    package var aheadMax: Duration
    /// After so long without new rows, the clock advances the watermark.
    package var idleAfter: Duration?

    /// Nil if the options have no watermark. Their syntax must be valid.
    init?(_ texts: [TableOptions.Name: String], schema: ArrowSchema, table: String)
        throws(DatabaseError)
    {
        guard let column = texts[.watermarkColumn] else { return nil }
        guard case .timestamp? = schema.index(of: column).map({ schema.fields[$0].type }) else {
            throw TableOptions.refusal(
                table,
                "watermark_column is \(TableOptions.shown(column)); specify a timestamp column of the table"
            )
        }
        func duration(_ name: TableOptions.Name) throws(DatabaseError) -> Duration? {
            guard let text = texts[name] else { return nil }
            guard name.accepts(text) else {
                throw TableOptions.refusal(
                    table,
                    "\(name.rawValue) is \(TableOptions.shown(text)); specify an interval such as '5 seconds'"
                )
            }
            return OptionQuantity.delay(text)
        }
        self.column = column
        delay = try duration(.watermarkDelay) ?? .zero
        aheadMax = try duration(.watermarkMaxAhead) ?? delay
        idleAfter = try duration(.idleAfter)
    }

    /// The latest event time that a commit at some time accepts.
    package func limit(at time: CommitTime) -> CommitTime { time.rewound(by: .zero - aheadMax) }
}
