extension ArrowArray {
    /// Creates an array of any type from its buffers, and validates it against the Arrow format.
    ///
    /// - Parameters:
    ///   - type: The type of the values.
    ///   - length: The number of values.
    ///   - validity: The validity bitmap, or nil if no value is null. Union, run-end encoded and
    ///     null arrays have none.
    ///   - buffers: The buffers after the validity bitmap, in the format's order.
    ///   - children: One array for each of the type's fields, in order.
    ///   - dictionary: The dictionary of a dictionary-encoded array.
    ///   - viewed: The data buffers that views point to.
    ///
    /// The null count is computed. Throws `malformed` if the buffers do not match the type, and
    /// `invalidArgument` if there are too few or too many of them, or if the children have the
    /// wrong types.
    public init(
        type: ArrowType, length: Int, validity: ArrowBuffer?, buffers: [ArrowBuffer],
        children: [ArrowArray] = [], dictionary: ArrowArray? = nil, viewed: [ArrowBuffer] = []
    ) throws(ArrowError) {
        try self.init(
            type: type, length: length, validity: validity, buffers: buffers, children: children,
            dictionary: dictionary, viewed: viewed, validation: .full)
    }

    /// The same, with a level of validation.
    package init(
        type: ArrowType, length: Int, validity: ArrowBuffer?, buffers: [ArrowBuffer],
        children: [ArrowArray] = [], dictionary: ArrowArray? = nil, viewed: [ArrowBuffer] = [],
        validation: ArrowValidation
    ) throws(ArrowError) {
        if let flaw = type.flaw { throw ArrowError(.invalidArgument, flaw) }
        let layout = type.layout
        let expected = layout.bufferCount - (layout.hasValidity ? 1 : 0)
        let fields = type.children
        guard buffers.count == expected, fields.count == children.count,
            zip(fields, children).allSatisfy({ $0.type.matches($1.type) })
        else {
            throw ArrowError(
                .invalidArgument,
                "an array of \(type) requires \(expected) buffers and the children "
                    + "\(fields.map(\.description)), but has \(buffers.count) buffers and "
                    + "the children \(children.map(\.type.description))")
        }
        if case .dictionary(_, let value, _) = type {
            guard let dictionary, dictionary.type.matches(value) else {
                throw ArrowError(.invalidArgument, "an array of \(type) needs a dictionary")
            }
        }
        var parts = ArrowNestedParts(
            validity: validity ?? .empty, children: children, dictionary: dictionary, data: viewed)
        parts.place(buffers, layout)
        let check = ArrowArrayCheck(
            column: ArrowSchema.Column(type, nullable: true), length: length,
            claimedNullCount: validity == nil ? 0 : -1, level: validation)
        guard layout.hasParts else {
            let nullCount = try check.run(
                validity: parts.validity, offsets: parts.offsets, values: parts.values,
                name: "\(type)")
            self =
                type == .null
                ? .nulls(length)
                : ArrowArray(
                    type: type, length: length, nullCount: nullCount, validity: parts.validity,
                    offsets: parts.offsets, values: parts.values)
            return
        }
        self = try check.run(nested: parts, type: type, name: "\(type)")
    }

    /// Whether both are views of the same memory, so that equal rows are the same.
    package func sharesMemory(with other: ArrowArray) -> Bool {
        length == other.length && offset == other.offset && valuesBase == other.valuesBase
            && offsetsBase == other.offsetsBase && owner === other.owner
    }
}

extension ArrowNestedParts {
    /// Puts buffers, the validity bitmap not among them, to their places.
    mutating func place(_ buffers: [ArrowBuffer], _ layout: ArrowLayout) {
        switch (layout, buffers.count) {
        case (.list32, 1...), (.list64, 1...): offsets = buffers[0]
        case (.denseUnion, 2...): (values, offsets) = (buffers[0], buffers[1])
        case (_, 2...): (offsets, values) = (buffers[0], buffers[1])
        case (_, 1): values = buffers[0]
        default: break
        }
    }
}
