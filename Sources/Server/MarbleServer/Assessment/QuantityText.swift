/// A duration for people, rounded up: `12 s`, `5 min`, `3 h`.
package func durationText(milliseconds: Int64) -> String {
    let seconds: Int64 = (max(milliseconds, 1) - 1) / 1000 + 1
    if seconds < 120 { return "\(seconds) s" }
    return seconds < 7200 ? "\((seconds + 59) / 60) min" : "\((seconds + 3599) / 3600) h"
}
