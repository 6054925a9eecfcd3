/// What the values of a column of JSON are, as far as they were looked at.
indirect enum JSONKind {
    case single(TextKind)
    case list(JSONKind)
    case structure([(name: String, kind: JSONKind)])

    /// The kind of a value, whose text is known to be JSON.
    init(_ text: UnsafeRawBufferPointer) {
        switch JSONScalar(text) {
        case .bool: self = .single(.bool)
        case .number:
            let kind = TextKind(text)
            self = .single(kind == .integer ? .integer : .float)
        case .string:
            let kind = TextKind(UnsafeRawBufferPointer(rebasing: text.dropFirst().dropLast()))
            switch kind {
            case .date, .time, .moment: self = .single(kind)
            default: self = .single(.text)
            }
        case .array:
            var kind = JSONKind.single(.nothing)
            var tokens = JSONTokens(text)
            try? tokens.takeArray(depth: 0) { item in
                kind.join(JSONKind(UnsafeRawBufferPointer(rebasing: text[item])))
            }
            self = .list(kind)
        case .object:
            var members = JSONMembers()
            members.join(text)
            self = .structure(members.members)
        case .null, nil: self = .single(.nothing)
        }
    }

    /// What values of both kinds are. Values of different ones are text: their own in JSON.
    mutating func join(_ other: JSONKind) {
        switch (self, other) {
        case (_, .single(.nothing)): break
        case (.single(.nothing), _): self = other
        case (.single(var kind), .single(let otherKind)):
            kind.join(otherKind)
            self = .single(kind)
        case (.list(var item), .list(let otherItem)):
            item.join(otherItem)
            self = .list(item)
        case (.structure(let members), .structure(let others)):
            var joined = JSONMembers(members: members)
            for (name, kind) in others { joined.join(name, kind) }
            self = .structure(joined.members)
        default: self = .single(.text)
        }
    }

    var type: ArrowType {
        switch self {
        case .single(let kind): kind.type
        case .list(let item): .list(of: item.type)
        case .structure(let members): .struct(members.map { ArrowField($0.name, $0.kind.type) })
        }
    }
}

/// The keys of objects in the order in which they first appear, with what their values are.
struct JSONMembers {
    private(set) var members: [(name: String, kind: JSONKind)] = []
    private var positions: [ExactText: Int] = [:]

    init(members: [(name: String, kind: JSONKind)] = []) {
        for (name, kind) in members { join(name, kind) }
    }

    mutating func join(_ name: String, _ kind: JSONKind) {
        if let position = positions[name.exact] {
            members[position].kind.join(kind)
        } else {
            positions[name.exact] = members.count
            members.append((name, kind))
        }
    }

    /// Adds what an object has.
    mutating func join(_ object: UnsafeRawBufferPointer) {
        var tokens = JSONTokens(object)
        try? tokens.takeObject(depth: 0) { key, value in
            let name = JSONText.unescaped(UnsafeRawBufferPointer(rebasing: object[key])) ?? []
            join(
                String(decoding: name, as: UTF8.self),
                JSONKind(UnsafeRawBufferPointer(rebasing: object[value])))
        }
    }
}
