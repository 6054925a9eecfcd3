internal import Logging
internal import MarbleQuery

/// Passes the notices of one read or subscription to the program, without those that its streams and messages repeat.
struct NoticeReporter {
    private let database: MarbleDatabase
    private var reported: [String] = []

    init(for database: MarbleDatabase) { self.database = database }

    /// Reports the notices of one of a result's streams.
    mutating func report(in schema: ArrowSchema) {
        guard let json = schema.metadata["marble.notices"] else { return }
        report(reported + ([String](jsonText: json) ?? []))
    }

    /// Reports the notices that apply now. One that has ended is reported again if it returns.
    mutating func report(_ current: [String]) {
        for notice in current where !reported.contains(notice) {
            if let handler = database.noticeHandler {
                handler(notice)
            } else {
                Logger(label: "marble.client").warning("\(notice)")
            }
        }
        reported = current
    }
}
