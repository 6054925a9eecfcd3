internal import MarbleArrow

/// Lets other readers of text accept the dates of an import that need no guess.
package enum CertainDate {
    /// The text in ISO 8601; nil if it is no date, or if the order of its day and month or its century is open.
    package static func isoText(_ text: UnsafeRawBufferPointer) -> [UInt8]? {
        guard let date = WrittenDate(text.withoutBlanks), !date.hasShortYear,
            (1...9999).contains(date.year)
        else { return nil }
        let orders = [DateOrder.dayFirst, .monthFirst].filter(date.isValid)
        guard let order = orders.first, orders.allSatisfy({ date.days($0) == date.days(order) })
        else { return nil }
        func padded(_ number: Int, _ width: Int = 2) -> String {
            String(repeating: "0", count: max(width - "\(number)".count, 0)) + "\(number)"
        }
        func clock(_ seconds: Int) -> String {
            "\(padded(seconds / 3600)):\(padded(seconds / 60 % 60)):\(padded(seconds % 60))"
        }
        let (month, day) = date.monthAndDay(order)
        var iso = "\(padded(date.year, 4))-\(padded(month))-\(padded(day))"
        if let time = date.time {
            iso += " \(clock(time / 1_000_000_000)).\(padded(time % 1_000_000_000, 9))"
        }
        if let offset = date.offset { iso += (offset < 0 ? "-" : "+") + clock(abs(offset)) }
        return Array(iso.utf8)
    }
}
