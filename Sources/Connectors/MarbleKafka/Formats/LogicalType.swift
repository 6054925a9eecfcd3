internal import MarbleArrow

/// The meaning that Avro, Kafka Connect or Debezium gives to a stored value.
enum LogicalType {
    /// An integer in the type's unit.
    case temporal(ArrowType)
    /// A string in ISO 8601.
    case iso(ArrowType)
    /// The same, for a time of day with an offset.
    case zonedTime
    /// A number of microseconds or nanoseconds.
    case duration(ArrowTimeUnit)
    /// An unscaled integer in big-endian two's complement.
    case decimal(precision: Int?, scale: Int)
    /// A record of `scale` and `value`.
    case variableDecimal

    private static let temporalTypes: [String: ArrowType] = [
        "date": .date32,
        "time-millis": .time32(.millisecond),
        "time-micros": .time64(.microsecond),
        "timestamp-millis": .timestamp(.millisecond, timezone: "UTC"),
        "timestamp-micros": .timestamp(.microsecond, timezone: "UTC"),
        "timestamp-nanos": .timestamp(.nanosecond, timezone: "UTC"),
        "local-timestamp-millis": .timestamp(.millisecond, timezone: nil),
        "local-timestamp-micros": .timestamp(.microsecond, timezone: nil),
        "local-timestamp-nanos": .timestamp(.nanosecond, timezone: nil),
        "org.apache.kafka.connect.data.Date": .date32,
        "org.apache.kafka.connect.data.Time": .time32(.millisecond),
        "org.apache.kafka.connect.data.Timestamp": .timestamp(.millisecond, timezone: "UTC"),
        "io.debezium.time.Date": .date32,
        "io.debezium.time.Time": .time32(.millisecond),
        "io.debezium.time.MicroTime": .time64(.microsecond),
        "io.debezium.time.NanoTime": .time64(.nanosecond),
        "io.debezium.time.Timestamp": .timestamp(.millisecond, timezone: nil),
        "io.debezium.time.MicroTimestamp": .timestamp(.microsecond, timezone: nil),
        "io.debezium.time.NanoTimestamp": .timestamp(.nanosecond, timezone: nil),
    ]

    private static let isoTypes: [String: ArrowType] = [
        "io.debezium.time.ZonedTimestamp": .timestamp(.microsecond, timezone: "UTC"),
        "io.debezium.time.IsoTimestamp": .timestamp(.microsecond, timezone: nil),
        "io.debezium.time.IsoDate": .date32,
        "io.debezium.time.IsoTime": .time64(.microsecond),
        "io.debezium.time.Interval": .interval(.monthDayNano),
    ]

    /// Nil for an unknown or misplaced name, which Avro requires readers to ignore.
    init?(name: String?, of kind: MessageSchema.Kind, precision: Int?, scale: Int?) {
        switch (name, kind) {
        case ("decimal", .bytes), ("decimal", .fixed),
            ("org.apache.kafka.connect.data.Decimal", .bytes):
            self = .decimal(precision: precision, scale: scale ?? 0)
        case ("io.debezium.time.ZonedTime", .string): self = .zonedTime
        case (let name?, .string):
            guard let type = Self.isoTypes[name] else { return nil }
            self = .iso(type)
        case ("io.debezium.time.MicroDuration", .long), ("io.debezium.time.MicroDuration", .double):
            self = .duration(.microsecond)
        case ("io.debezium.time.NanoDuration", .long), ("io.debezium.time.NanoDuration", .double):
            self = .duration(.nanosecond)
        case ("io.debezium.data.VariableScaleDecimal", .record(let fields))
        where fields.map(\.name) == ["scale", "value"]:
            self = .variableDecimal
        case (let name?, .int), (let name?, .long):
            guard let type = Self.temporalTypes[name] else { return nil }
            self = .temporal(type)
        default: return nil
        }
    }

    var arrowType: ArrowType {
        switch self {
        case .temporal(.timestamp(.millisecond, let zone)):
            return .timestamp(.microsecond, timezone: zone)
        case .temporal(.time32): return .time64(.microsecond)
        case .temporal(let type), .iso(let type): return type
        case .duration: return .interval(.monthDayNano)
        case .variableDecimal, .zonedTime: return .utf8
        case .decimal(let precision, let scale):
            let digits: Int = precision ?? 38
            return (1...38).contains(digits) && (0...digits).contains(scale)
                ? .decimal128(precision: digits, scale: scale) : .utf8
        }
    }
}
