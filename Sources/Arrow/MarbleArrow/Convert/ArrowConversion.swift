/// Turns the values of one type into the same values of another type.
///
/// Which pairs of types there are is decided once, by `init`. Where a pair doesn't hold for all values,
/// such as `int64` and `int32`, each is checked: what is converted can be converted back.
/// `docs/formats/conversions.md` has the pairs.
package struct ArrowConversion: Sendable {
    private let target: ArrowType
    /// Nil if the bytes of both types are the same.
    private let step: ArrowConversionStep?

    /// Nil if no value of one type is one of the other, or if only the user can know which.
    package init?(from source: ArrowType, to target: ArrowType) {
        self.target = target
        if source.hasSameBytes(as: target) {
            step = nil
        } else if let step = ArrowConversionSteps.withNulls(from: source, to: target) {
            self.step = step
        } else {
            return nil
        }
    }

    /// The values as the other type. They share the memory where the bytes are the same.
    ///
    /// - Parameters:
    ///   - name: the column's name, for messages.
    ///   - byteCountMax: how many bytes the values may take, at most 1 GiB unless all are null; what
    ///     they take is subtracted. A few bytes can stand for many values.
    /// - Throws: `invalidArgument`, naming the first row whose value is none of the other type;
    ///   `limitExceeded`.
    package func convert(
        _ array: ArrowArray, name: String, byteCountMax: inout Int
    ) throws(ArrowError) -> ArrowArray {
        guard let step else { return array.retyped(as: target) }
        var budget = ArrowConversionBudget(byteCount: byteCountMax)
        defer { byteCountMax = budget.byteCount }
        do throws(ArrowMisfit) {
            try budget.take(array.length, of: target.rowByteCount)
        } catch {
            throw Self.tooLarge(name)
        }
        let builder = ArrowColumnBuilder(target, expectedCount: array.length)
        for row in 0..<array.length {
            do throws(ArrowMisfit) {
                try step(array, row, builder, &budget)
            } catch {
                switch error {
                case .size: throw Self.tooLarge(name)
                case .value: throw misfit(array, row, name)
                }
            }
        }
        return builder.finish()
    }

    /// As many nulls of a type, which may take so many bytes at most.
    package static func nulls(
        _ count: Int, of type: ArrowType, name: String, byteCountMax: inout Int
    ) throws(ArrowError) -> ArrowArray {
        guard
            let conversion = ArrowConversion(from: .null, to: type)
        else {
            throw ArrowError(.unsupportedType, "column \"\(name)\": \(type) can't represent nulls")
        }
        return try conversion.convert(.nulls(count), name: name, byteCountMax: &byteCountMax)
    }

    private func misfit(_ array: ArrowArray, _ row: Int, _ name: String) -> ArrowError {
        let shown = array.shownValue(at: row) ?? "a long value"
        return ArrowError(
            .invalidArgument,
            "column \"\(name)\" is \(target): row \(row) (counted from 0) has \(shown) "
                + "(\(array.type)), which can't be converted to \(target) without loss; send values that fit",
            violation: .value
        )
    }

    private static func tooLarge(_ name: String) -> ArrowError {
        ArrowError(
            .limitExceeded,
            "column \"\(name)\" exceeds the size limit when its values are expanded; "
                + "send fewer rows at a time")
    }
}

/// Appends the value in a row of an array, null or not, to a builder of the other type.
typealias ArrowConversionStep =
    @Sendable (
        _ array: ArrowArray, _ row: Int, _ builder: ArrowColumnBuilder,
        _ budget: inout ArrowConversionBudget
    ) throws(ArrowMisfit) -> Void

/// Why a value can't be converted.
enum ArrowMisfit: Error {
    /// Something of it would be lost.
    case value
    /// The column would have more bytes, or values, than it may.
    case size
}

/// How many bytes the converted values may still take.
struct ArrowConversionBudget {
    private(set) var byteCount: Int

    init(byteCount: Int) {
        self.byteCount = byteCount
    }

    mutating func take(_ count: Int, of width: Int = 1) throws(ArrowMisfit) {
        let (taken, overflow) = count.multipliedReportingOverflow(by: width)
        guard !overflow, taken <= byteCount else { throw .size }
        byteCount -= taken
    }
}

extension ArrowType {
    /// How many bytes a value takes at least, null or not; counted as one where it takes less.
    var rowByteCount: Int {
        func sum(_ fields: [ArrowField]) -> Int {
            fields.reduce(0) { sum, field in
                let (total, overflow) = sum.addingReportingOverflow(field.type.rowByteCount)
                return overflow ? .max : total
            }
        }
        switch layout {
        case .none, .bit: return 1
        case .fixedWidth(let width): return width
        case .variable32, .list32: return 4
        case .variable64, .list64, .listView32: return 8
        case .view, .listView64: return 16
        case .structure, .sparseUnion: return max(sum(children), 1)
        case .denseUnion: return 5
        case .runEndEncoded: return 1
        case .dictionary(let index): return index.integerByteCount
        case .fixedSizeList(let size):
            let (total, overflow) = size.multipliedReportingOverflow(by: sum(children))
            return overflow ? .max : max(total, 1)
        }
    }
}

extension ArrowArray {
    /// A value as messages show it, text in quotes; nil if it is too long for one.
    package func shownValue(at row: Int) -> String? {
        guard byteCount(in: row..<row + 1) <= 256 else { return nil }
        let value = value(at: row)
        let text = ArrowValueText.text(value, type)
        if case .text = value { return JSONText.quoted(text) }
        return text
    }

    /// The same values under a type whose bytes are the same.
    fileprivate func retyped(as other: ArrowType) -> ArrowArray {
        if type == other { return self }
        var kept = owner
        if layout.hasParts {
            let children = zip(parts.children, other.children).map { $0.retyped(as: $1.type) }
            kept = ArrowArrayParts(
                type: other, owner: owner, children: children, dictionary: parts.dictionary,
                data: parts.data)
        }
        return ArrowArray(
            type: other, column: ArrowSchema.Column(other, nullable: true), length: length,
            nullCount: nullCount, offset: offset, owner: kept, validity: validity ?? .empty,
            offsets: offsets, values: values)
    }
}
