internal import MarbleArrow
internal import MarbleDB

/// The rows of the system flight `watermarks`.
enum WatermarkRows {
    private static let time: ArrowType = .timestamp(.microsecond, timezone: "UTC")

    static let schema: ArrowSchema = ArrowSchema([
        ArrowField("table", .utf8, nullable: false),
        ArrowField("column", .utf8, nullable: false),
        ArrowField("watermark", time),
        ArrowField("highest_time", time),
        ArrowField("held_by", .utf8, nullable: false),
        ArrowField("written_at", time),
        ArrowField("rows_ahead", .uint64, nullable: false),
        ArrowField("ahead_at", time),
        ArrowField("delay_seconds", .float64, nullable: false),
        ArrowField("max_ahead_seconds", .float64, nullable: false),
        ArrowField("idle_after_seconds", .float64),
    ])

    static func values(of status: WatermarkStatus) -> [ArrowValue?] {
        let (own, rule) = (status.watermark, status.rule)
        func value(_ time: CommitTime?) -> ArrowValue? { time.map { .int($0.microseconds) } }
        return [
            .text(status.table), .text(rule.column), value(own.time), value(own.highest),
            .text(status.holder),
            value(own.highest == nil && own.aheadAt == nil ? nil : own.writtenAt),
            .uint(own.aheadCount), value(own.aheadAt),
            .seconds(rule.delay), .seconds(rule.aheadMax), rule.idleAfter.map(ArrowValue.seconds),
        ]
    }
}
