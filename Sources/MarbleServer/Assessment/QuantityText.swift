/// A number of bytes for people: `412.3 MB`.
package func byteText(_ count: some BinaryInteger) -> String {
    var (value, unit) = (Double(count), "bytes")
    for larger in ["kB", "MB", "GB", "TB"] where value >= 1000 {
        value /= 1000
        unit = larger
    }
    let tenths = Int((value * 10).rounded())
    return unit == "bytes" ? "\(count) bytes" : "\(tenths / 10).\(tenths % 10) \(unit)"
}

/// A duration for people, rounded up: `12 s`, `5 min`, `3 h`.
package func durationText(milliseconds: Int64) -> String {
    let seconds: Int64 = (max(milliseconds, 1) - 1) / 1000 + 1
    if seconds < 120 { return "\(seconds) s" }
    return seconds < 7200 ? "\((seconds + 59) / 60) min" : "\((seconds + 3599) / 3600) h"
}
