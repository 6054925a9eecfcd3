/// The dates of cookies: `Wed, 01 Jan 3000 22:15:36 GMT`, and the variants that servers send (RFC 6265,
/// 5.1.1).
enum CookieDate {
    private static let months = [
        "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
    ]

    /// - Returns: Seconds since 1970, or `nil` for what isn't a date.
    static func seconds(_ text: Substring) -> Int64? {
        var time: (Int64, Int64, Int64)?
        var (day, month, year): (Int64?, Int64?, Int64?)
        for word in text.split(whereSeparator: { !$0.isLetter && !$0.isNumber && $0 != ":" }) {
            let parts = word.split(separator: ":").map { number($0, digitCountMax: 2) }
            if time == nil, parts.count == 3, let hour = parts[0], let minute = parts[1],
                let second = parts[2]
            {
                time = (hour, minute, second)
            } else if day == nil, let found = number(word, digitCountMax: 2) {
                day = found
            } else if month == nil,
                let found = months.firstIndex(of: String(word.prefix(3)).lowercased())
            {
                month = Int64(found) + 1
            } else if year == nil, let found = number(word, digitCountMax: 4) {
                year = found < 70 ? found + 2000 : found < 100 ? found + 1900 : found
            }
        }
        guard let (hour, minute, second) = time, let day, let month, let year,
            (1...31).contains(day), year >= 1601, hour < 24, minute < 60, second < 60
        else { return nil }
        return ((days(year, month, day) * 24 + hour) * 60 + minute) * 60 + second
    }

    private static func number(_ text: Substring, digitCountMax: Int) -> Int64? {
        guard text.utf8.count <= digitCountMax,
            text.utf8.allSatisfy({ (48...57).contains($0) })
        else { return nil }
        return Int64(text)
    }

    /// Days since 1970 in the Gregorian calendar. Years begin with March here, so that the leap day is a year's
    /// last.
    private static func days(_ year: Int64, _ month: Int64, _ day: Int64) -> Int64 {
        let year = month > 2 ? year : year - 1
        let monthsSinceMarch = (month + 9) % 12
        let dayOfYear = (153 * monthsSinceMarch + 2) / 5 + day - 1
        let leapDays = year / 4 - year / 100 + year / 400
        return year * 365 + leapDays + dayOfYear - 719_468
    }
}
