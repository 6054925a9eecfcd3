internal import MarbleArrow
internal import MarblePostgresValues

/// A day of the Gregorian calendar, in which the year 0 is 1 BC.
struct CalendarDay {
    /// This counts from 1970.
    let number: Int64
    let year: Int64
    let month: Int64
    let day: Int64

    static let monthNames: [String] = [
        "January", "February", "March", "April", "May", "June", "July", "August", "September",
        "October", "November", "December",
    ]
    static let weekdayNames: [String] = [
        "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday",
    ]

    init(_ number: Int64) {
        self.number = number
        (year, month, day) = ArrowCalendar.date(ofDay: number)
    }

    /// Throws for a date that does not exist.
    static func number(year: Int64, month: Int64, day: Int64) throws -> Int64 {
        guard (-4713...5_874_897).contains(year), (1...12).contains(month), day >= 1,
            day <= TimeText.dayCount(month: Int(month), year: Int(year))
        else { throw ValueFlaw.outOfRange }
        return Int64(TimeText.daysSince1970(year: Int(year), month: Int(month), day: Int(day)))
    }

    /// Monday is 1.
    var weekday: Int64 { (number + 3).floorDivided(by: 7).remainder + 1 }

    var dayOfYear: Int64 {
        number - Int64(TimeText.daysSince1970(year: Int(year), month: 1, day: 1)) + 1
    }

    /// In ISO 8601, a week belongs to the year of its Thursday.
    var thursday: CalendarDay { CalendarDay(number + 4 - weekday) }
}
