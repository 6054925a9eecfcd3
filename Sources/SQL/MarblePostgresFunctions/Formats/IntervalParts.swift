internal import MarblePostgresValues

/// The three independent amounts of an interval.
struct IntervalParts {
    var months: Int64
    var days: Int64
    var microseconds: Int64

    static let microsecondsPerDay: Int64 = 86_400_000_000

    /// Moves whole days out of the time, or whole months out of the days, and gives those parts one sign.
    mutating func justify(hours carriesHours: Bool, days carriesDays: Bool) {
        let day: Int64 = Self.microsecondsPerDay
        if carriesHours { (days, microseconds) = (days + microseconds / day, microseconds % day) }
        if carriesDays {
            (months, days) = (months + days / 30, days % 30)
            let sign: Int64 = months.signum()
            let rest: Int64 = days == 0 && carriesHours ? microseconds : days
            if sign * rest < 0 { (months, days) = (months - sign, days + 30 * sign) }
        }
        let sign: Int64 = days.signum()
        if carriesHours, sign * microseconds < 0 {
            (days, microseconds) = (days - sign, microseconds + day * sign)
        }
    }

    /// Writes a text that DuckDB reads.
    func write(to text: inout ValueWriter) {
        text.write(integer: months)
        text.write(" months ")
        text.write(integer: days)
        text.write(" days ")
        text.write(integer: microseconds)
        text.write(" us")
    }
}

extension IntervalParts {
    /// Takes the first three arguments of a function.
    init(_ arguments: DialectFunction.Arguments) throws {
        months = Int64(try Int32(fitting: arguments.integer(0)))
        days = Int64(try Int32(fitting: arguments.integer(1)))
        microseconds = arguments.integer(2)
    }
}
