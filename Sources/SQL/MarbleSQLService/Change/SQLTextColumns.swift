internal import MarbleArrow
internal import MarbleFlight

/// DuckDB sees a column of a type that it lacks, such as a decimal of more than 38 digits, as strings. This turns such strings in
/// the rows of a change back into the table's values.
extension ArrowField {
    /// - Parameter before: the stored value that a row replaces. A string that is the stored value's stands for that value.
    func valuesOfTexts(_ texts: ArrowArray, before: (_ row: Int) -> ArrowValue?) throws
        -> ArrowArray
    {
        guard texts.type == .utf8, type != .null, ArrowConversion(from: .utf8, to: type) == nil
        else { return texts }
        let builder = ArrowColumnBuilder(type, expectedCount: texts.length)
        for row in 0..<texts.length {
            guard case .text(let text) = texts.value(at: row) else {
                builder.appendNull()
                continue
            }
            if let old = before(row), old != .null,
                ArrowValueText.text(old, type).exact == text.exact
            {
                builder.append(old)
            } else {
                builder.append(try value(of: text))
            }
        }
        return builder.finish()
    }

    private func value(of text: String) throws(FlightError) -> ArrowValue {
        guard case .decimal256(let precision, let scale) = type else {
            throw FlightError(
                .unimplemented,
                "column \"\(name)\" is \(type), which SQL can read but can't set to a new value; write it with do_put"
            )
        }
        guard let number = ExactNumber(text), case .at(let value) = number.place(scale: Int(scale)),
            number.digits.isEmpty
                || number.digits.count + number.exponent + Int(scale) <= Int(precision)
        else {
            throw FlightError(
                .invalidArgument,
                "column \"\(name)\" is \(type), which can't hold '\(text.prefix(100))' without a loss"
            )
        }
        return .decimal(value)
    }
}
