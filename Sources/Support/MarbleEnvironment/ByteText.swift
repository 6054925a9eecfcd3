/// A size for people, in binary units: `512 B`, `412.3 MiB`. The web page's `format.js` follows the same rule.
package func byteText(_ count: some BinaryInteger) -> String {
    var (value, unit) = (Double(count), "B")
    // Larger values would be rounded to 1024.0.
    for larger in ["KiB", "MiB", "GiB", "TiB"] where value >= 1023.95 {
        value /= 1024
        unit = larger
    }
    guard unit != "B" else { return "\(count) B" }
    let tenths = Int((value * 10).rounded())
    return "\(tenths / 10).\(tenths % 10) \(unit)"
}
