/// The loops that encode and decode fixed-width values. Widths are in bytes: 1, 2, 4, 8 or 16.
enum NumberCoding {
    private typealias Number = FixedWidthInteger & BitwiseCopyable

    /// The number of bits that the largest of some integers needs, without a sign bit.
    static func bitCount(_ source: UnsafeRawPointer, count: Int, width: Int, isSigned: Bool) -> Int
    {
        @inline(__always) func bits<Value: Number>(_ type: Value.Type) -> Int {
            var all: Value = 0
            let signs: Value = isSigned ? ~0 : 0
            for index in 0..<count {
                let value: Value = source[index, as: type]
                all |= value ^ (value &>> (Value.bitWidth - 1) & signs)
            }
            return Value.bitWidth - all.leadingZeroBitCount
        }
        switch width {
        case 1: return bits(Int8.self)
        case 2: return bits(Int16.self)
        case 4: return bits(Int32.self)
        case 8: return bits(Int64.self)
        default: return bits(Int128.self)
        }
    }

    /// Sign-extends or truncates integers.
    static func convert(
        _ source: UnsafeRawPointer, width sourceWidth: Int, to target: UnsafeMutableRawPointer,
        width: Int, count: Int
    ) {
        guard sourceWidth != width else {
            return target.copyMemory(from: source, byteCount: count * width)
        }
        switch sourceWidth {
        case 1: convert(source, Int8.self, target, width, count)
        case 2: convert(source, Int16.self, target, width, count)
        case 4: convert(source, Int32.self, target, width, count)
        case 8: convert(source, Int64.self, target, width, count)
        default: convert(source, Int128.self, target, width, count)
        }
    }

    @inline(__always)
    private static func convert<Source: Number>(
        _ source: UnsafeRawPointer, _ type: Source.Type, _ target: UnsafeMutableRawPointer,
        _ width: Int, _ count: Int
    ) {
        @inline(__always) func write<Target: Number>(_: Target.Type) {
            for index in 0..<count {
                target.store(Target(truncatingIfNeeded: source[index, as: type]), at: index)
            }
        }
        switch width {
        case 1: write(Int8.self)
        case 2: write(Int16.self)
        case 4: write(Int32.self)
        case 8: write(Int64.self)
        default: write(Int128.self)
        }
    }

    /// Whether all codes are below a limit.
    static func areCodes(_ codes: UnsafeRawPointer, width: Int, count: Int, below limit: Int)
        -> Bool
    {
        @inline(__always) func greatest<Code: Number>(_ type: Code.Type) -> Int {
            var greatest: Code = 0
            for index in 0..<count { greatest = max(greatest, codes[index, as: type]) }
            return Int(greatest)
        }
        return count == 0 || (width == 1 ? greatest(UInt8.self) : greatest(UInt16.self)) < limit
    }

    /// Writes the first `width` bytes of each code's entry in a table. The codes must be within the table.
    static func lookUp(
        _ codes: UnsafeRawPointer, width codeWidth: Int, in table: UnsafeRawPointer, stride: Int,
        to target: UnsafeMutableRawPointer, width: Int, count: Int
    ) {
        if codeWidth == 1 {
            lookUp(codes, UInt8.self, table, stride, target, width, count)
        } else {
            lookUp(codes, UInt16.self, table, stride, target, width, count)
        }
    }

    @inline(__always)
    private static func lookUp<Code: Number>(
        _ codes: UnsafeRawPointer, _ type: Code.Type, _ table: UnsafeRawPointer, _ stride: Int,
        _ target: UnsafeMutableRawPointer, _ width: Int, _ count: Int
    ) {
        @inline(__always) func write<Value: Number>(_: Value.Type) {
            @inline(__always) func write(stride: Int) {
                @inline(__always) func copy(_ index: Int) {
                    let entry: UnsafeRawPointer = table + Int(codes[index, as: type]) &* stride
                    target.store(entry[0, as: Value.self], at: index)
                }
                // The compiler unrolls only the loop of a constant length.
                for block in 0..<count / 8 { for index in 0..<8 { copy(block &* 8 &+ index) } }
                for index in count / 8 * 8..<count { copy(index) }
            }
            // A constant stride needs no multiplication.
            switch stride {
            case MemoryLayout<Value>.size: write(stride: MemoryLayout<Value>.size)
            case 16: write(stride: 16)
            default: write(stride: stride)
            }
        }
        switch width {
        case 2: write(Int16.self)
        case 4: write(Int32.self)
        case 8: write(Int64.self)
        default: write(Int128.self)
        }
    }
}
