/// The operations that derive one `jsonb` from another.
extension JSONValue {
    /// What happens at the end of a path.
    enum Edit {
        case delete
        case set(JSONValue, creates: Bool)
        case insert(JSONValue, isAfter: Bool)

        /// The value that is added if the last step leads to none.
        fileprivate var addition: JSONValue? {
            switch self {
            case .set(let value, creates: true), .insert(let value, _): value
            default: nil
            }
        }
    }

    /// Anything but an array counts as its only item.
    var items: [JSONValue] { if case .array(let items) = self { items } else { [self] } }
    var string: JSONString? { if case .string(let string) = self { string } else { nil } }
    var strings: Set<JSONString> { Set(items.lazy.compactMap(\.string)) }

    var withoutNulls: JSONValue {
        switch self {
        case .array(let items): .array(items.map(\.withoutNulls))
        case .object(let members):
            .object(
                members.compactMap { if case .null = $1 { nil } else { ($0, $1.withoutNulls) } })
        default: self
        }
    }

    func appending(_ other: JSONValue) -> JSONValue {
        guard case .object(let own) = self, case .object(let new) = other else {
            return .array(items + other.items)
        }
        return .object(Self.sorted(own + new))
    }

    /// Removes some keys from an object, or such strings from an array.
    func removing(_ keys: Set<JSONString>) throws -> JSONValue {
        switch self {
        case .array(let items): .array(items.filter { $0.string.map(keys.contains) != true })
        case .object(let members): .object(members.filter { !keys.contains($0.key) })
        default: throw FunctionError("cannot delete from scalar")
        }
    }

    func removing(at index: Int) throws -> JSONValue {
        guard case .array(var items) = self else {
            throw FunctionError("cannot delete from an object or scalar using an integer index")
        }
        let index: Int = index < 0 ? index + items.count : index
        if items.indices.contains(index) { items.remove(at: index) }
        return .array(items)
    }

    func applying(_ edit: Edit, at path: JSONValue) throws -> JSONValue {
        switch self {
        case .array(let items) where items.isEmpty && edit.addition == nil: self
        case .object(let members) where members.isEmpty && edit.addition == nil: self
        case .array, .object: try applying(edit, steps: path.items[...])
        default: throw FunctionError("cannot set or delete path in scalar")
        }
    }

    private func applying(_ edit: Edit, steps: ArraySlice<JSONValue>) throws -> JSONValue {
        guard let first = steps.first else { return self }
        let (rest, place): (ArraySlice<JSONValue>, Int) = (steps.dropFirst(), steps.startIndex + 1)
        guard let step = first.string else {
            throw FunctionError("path element at position \(place) is null")
        }
        switch self {
        case .object(var members):
            guard let index = members.firstIndex(where: { $0.key == step }) else {
                guard rest.isEmpty, let new = edit.addition else { return self }
                return .object(Self.sorted(members + [(step, new)]))
            }
            switch edit {
            case _ where !rest.isEmpty:
                members[index].value = try members[index].value.applying(edit, steps: rest)
            case .delete: members.remove(at: index)
            case .set(let new, _): members[index].value = new
            case .insert: throw FunctionError("cannot replace existing key; use jsonb_set")
            }
            return .object(members)
        case .array(var items):
            guard var index = step.withBytes(JSONSpan.index) else {
                throw FunctionError("path element at position \(place) is not an integer")
            }
            if index < 0 { index += items.count }
            guard items.indices.contains(index) else {
                guard rest.isEmpty, let new = edit.addition else { return self }
                return .array(index < 0 ? [new] + items : items + [new])
            }
            switch edit {
            case _ where !rest.isEmpty: items[index] = try items[index].applying(edit, steps: rest)
            case .delete: items.remove(at: index)
            case .set(let new, _): items[index] = new
            case .insert(let new, let isAfter): items.insert(new, at: isAfter ? index + 1 : index)
            }
            return .array(items)
        default: return self
        }
    }
}
