/// Whole numbers that are in the order of floats: a float's bits without their sign, negative if it is.
///
/// So zero has one number whatever its sign is, and not-a-number, of which there are many, gets the
/// one behind infinity's.
enum FloatOrder {
    @inline(__always)
    static func number<Bits: FixedWidthInteger & SignedInteger>(
        bits: Bits, infinity: Bits
    ) -> Bits {
        let size = bits & .max
        let number = bits < 0 ? 0 &- size : size
        return size > infinity ? infinity &+ 1 : number
    }

    static func number(_ value: Double) -> Int64 {
        number(bits: Int64(bitPattern: value.bitPattern), infinity: doubleInfinity)
    }

    static func number(_ value: Float) -> Int32 {
        number(bits: Int32(bitPattern: value.bitPattern), infinity: floatInfinity)
    }

    /// The float that has a number.
    static func double(_ number: Int64) -> Double {
        let size = Double(bitPattern: number.magnitude)
        return number < 0 ? -size : size
    }

    /// The float that has a number.
    static func float(_ number: Int32) -> Float {
        let size = Float(bitPattern: number.magnitude)
        return number < 0 ? -size : size
    }

    // The bits of infinity.
    static var doubleInfinity: Int64 { 0x7FF0_0000_0000_0000 }
    static var floatInfinity: Int32 { 0x7F80_0000 }
    static var halfInfinity: Int16 { 0x7C00 }
}
