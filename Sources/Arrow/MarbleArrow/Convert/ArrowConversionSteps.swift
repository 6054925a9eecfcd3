/// The steps of conversions between types that consist of others, or stand for them.
enum ArrowConversionSteps {
    /// A step that takes nulls as well; nil if there is no conversion.
    static func withNulls(
        from source: ArrowType, to target: ArrowType
    ) -> ArrowConversionStep? {
        if case .runEndEncoded(let ends, let values) = target {
            return runs(from: source, ends: ends.type, values: values.type)
        }
        // Each null of a union is one of a certain field.
        if case .union = source { return union(source, target) }
        guard let step = values(from: source, to: target) else { return nil }
        return { (array, row, builder, budget) throws(ArrowMisfit) in
            if array.isNull(row) {
                builder.appendNull()
            } else {
                try step(array, row, builder, &budget)
            }
        }
    }

    /// A step for what isn't null.
    private static func values(
        from source: ArrowType, to target: ArrowType
    ) -> ArrowConversionStep? {
        switch (source, target) {
        case (.dictionary(_, let value, _), _):
            guard let step = withNulls(from: value, to: target) else { return nil }
            return { (array, row, builder, budget) throws(ArrowMisfit) in
                guard let dictionary = array.dictionary else { throw .value }
                try step(dictionary, array.dictionaryIndex(row), builder, &budget)
            }
        case (.runEndEncoded(_, let values), _):
            guard let step = withNulls(from: values.type, to: target) else { return nil }
            return { (array, row, builder, budget) throws(ArrowMisfit) in
                try step(array.children[1], array.run(of: row), builder, &budget)
            }
        case (.null, _), (_, .null):
            return { (_, _, _, _) throws(ArrowMisfit) in throw .value }
        case (.struct(let fields), .struct(let wanted)): return structure(fields, wanted)
        case (_, .map(let entries, let isSorted)): return map(source, entries, isSorted)
        default:
            if let item = source.itemField, let wanted = target.itemField {
                return list(item, wanted, target)
            }
            return ArrowFlatConversions.step(from: source, to: target)
        }
    }

    /// Each value anew: whether it goes on with the run before it, the builder finds out.
    private static func runs(
        from source: ArrowType, ends: ArrowType, values: ArrowType
    ) -> ArrowConversionStep? {
        guard let step = withNulls(from: source, to: values) else { return nil }
        let countMax = ends == .int16 ? Int(Int16.max) : ArrowLimits.rowCountMax
        return { (array, row, builder, budget) throws(ArrowMisfit) in
            guard builder.count < countMax else { throw .size }
            let single = ArrowColumnBuilder(values)
            try step(array, row, single, &budget)
            let value = single.finish()
            builder.appendRun(of: value.value(at: 0)) { $0.append(from: value, row: 0) }
        }
    }

    private static func union(_ source: ArrowType, _ target: ArrowType) -> ArrowConversionStep? {
        if target == .null {
            return { (array, row, builder, _) throws(ArrowMisfit) in
                let value = array.unionValue(row)
                guard value.child.isNull(value.row) else { throw .value }
                builder.appendNull()
            }
        }
        guard source.matches(target) else { return nil }
        return { (array, row, builder, budget) throws(ArrowMisfit) in
            try budget.take(array.byteCount(in: row..<row + 1))
            builder.append(from: array, row: row)
        }
    }

    // MARK: Structs

    /// Where a field's value comes from: the position of a field of the other struct, and how it is
    /// converted. Nil where it has none: the value is null.
    private typealias FieldStep = (position: Int, step: ArrowConversionStep)?

    /// By name; a field that only the source has would be lost.
    private static func fieldSteps(
        _ fields: [ArrowField], _ wanted: [ArrowField]
    ) -> [FieldStep]? {
        var steps: [FieldStep] = []
        var used: Set<Int> = []
        for (field, position) in zip(wanted, ArrowField.positions(of: wanted, in: fields)) {
            guard let position else {
                guard field.nullable else { return nil }
                steps.append(nil)
                continue
            }
            guard let step = withNulls(from: fields[position].type, to: field.type),
                used.insert(position).inserted
            else { return nil }
            steps.append((position: position, step: step))
        }
        return used.count == fields.count ? steps : nil
    }

    private static func structure(
        _ fields: [ArrowField], _ wanted: [ArrowField]
    ) -> ArrowConversionStep? {
        guard let steps = fieldSteps(fields, wanted) else { return nil }
        return { (array, row, builder, budget) throws(ArrowMisfit) in
            let children = array.children
            try builder.appendStruct { (fields) throws(ArrowMisfit) in
                for (field, step) in zip(fields, steps) {
                    if let step {
                        try step.step(
                            children[step.position], array.offset + row, field, &budget)
                    } else {
                        field.appendNull()
                    }
                }
            }
        }
    }

    // MARK: Lists

    private static func list(
        _ item: ArrowField, _ wanted: ArrowField, _ target: ArrowType
    ) -> ArrowConversionStep? {
        guard let step = withNulls(from: item.type, to: wanted.type) else { return nil }
        let fixedSize: Int? = if case .fixedSizeList(_, let size) = target { size } else { nil }
        let itemByteCount = wanted.type.rowByteCount
        return { (array, row, builder, budget) throws(ArrowMisfit) in
            let (items, range) = (array.children[0], array.itemRange(row))
            if let fixedSize {
                guard range.count == fixedSize else { throw .value }
            } else {
                try budget.take(range.count, of: itemByteCount)
            }
            try builder.appendList { (builder) throws(ArrowMisfit) in
                for item in range { try step(items, item, builder, &budget) }
            }
        }
    }

    /// Of another map, or of a list of structs of a key and a value, as tools without maps have them.
    private static func map(
        _ source: ArrowType, _ entries: ArrowField, _ isSorted: Bool
    ) -> ArrowConversionStep? {
        guard case .struct(let fields)? = source.itemField?.type, fields.count == 2 else {
            return nil
        }
        let wanted = entries.type.children
        let steps: [FieldStep]?
        if case .map(_, let wasSorted) = source {
            guard wasSorted || !isSorted else { return nil }
            // What a map's fields are called doesn't matter.
            steps = zip(fields, wanted).enumerated().map { position, pair in
                withNulls(from: pair.0.type, to: pair.1.type).map { (position: position, step: $0) }
            }
        } else {
            guard !isSorted else { return nil }
            steps = fieldSteps(fields, wanted)
        }
        guard let steps, steps.count == 2, let key = steps[0], let value = steps[1] else {
            return nil
        }
        let entryByteCount = entries.type.rowByteCount
        return { (array, row, builder, budget) throws(ArrowMisfit) in
            let (items, range) = (array.children[0], array.itemRange(row))
            try budget.take(range.count, of: entryByteCount)
            let children = items.children
            try builder.appendMap { (keys, values) throws(ArrowMisfit) in
                for item in range {
                    let place = items.offset + item
                    guard !items.isNull(item), !children[key.position].isNull(place) else {
                        throw .value
                    }
                    try key.step(children[key.position], place, keys, &budget)
                    try value.step(children[value.position], place, values, &budget)
                }
            }
        }
    }
}
