internal import MarbleJSON

/// Recognizes the functions that divide a time column into buckets.
struct BucketWidth {
    let binder: Binder

    /// The longest that a bucket can be; nil for another expression.
    func seconds(ofBucket sql: String, type: String) async throws -> Double? {
        let call = try await binder.parse(expression: sql)
        let width: String
        if type == "DATE", (call.child("child") ?? call).name != nil {
            width = "INTERVAL 1 DAY"
        } else if ["time_bucket", "date_bin", "date_trunc", "datetrunc"].contains(call.function),
            call.arguments.count(where: { $0.contains("COLUMN_REF") }) == 1,
            call.arguments.dropFirst().first?.name != nil
        {
            width =
                "TRY_CAST(\(call.function.hasSuffix("trunc") ? "'1 ' || " : "")\(try await binder.text(of: [call.arguments[0]])[0]) AS INTERVAL)"
        } else {
            return nil
        }
        // A day can have 25 hours, and a month 31 days.
        return try await binder.value(of: "epoch(\(width))").flatMap { Double($0) }.map {
            $0 < 86_400 ? $0 : $0 * 25 / 24
        }
    }
}
