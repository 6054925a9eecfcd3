/// What `like` compares texts with: parts that must come one after the other, with anything between them.
struct TextPattern: Sendable {
    /// What the text begins with.
    let first: PatternPart
    /// What comes behind it, each as early as possible: so no other way needs to be tried.
    let middle: [PatternPart]
    /// What the text ends with; nil if `first` must be all of it.
    let last: PatternPart?
    /// Whether the pattern is in lower case, and texts have to be made so first.
    let ignoresCase: Bool

    /// Reads a pattern with `%` for any characters and `_` for one. Returns nil if it ends with the
    /// escape character, which nothing follows then.
    init?(_ pattern: String, escape: Unicode.Scalar?, ignoresCase: Bool) {
        var parts: [[PatternCharacter]] = [[]]
        var isEscaped = false
        for scalar in pattern.unicodeScalars {
            if !isEscaped && scalar == escape {
                isEscaped = true
                continue
            }
            if !isEscaped && scalar == "%" {
                parts.append([])
            } else if !isEscaped && scalar == "_" {
                parts[parts.count - 1].append(.any)
            } else {
                let scalar = ignoresCase ? LowerCase.scalar(scalar) : scalar
                parts[parts.count - 1].append(.one(scalar))
            }
            isEscaped = false
        }
        if isEscaped { return nil }
        first = PatternPart(parts[0])
        last = parts.count > 1 ? parts.last.map { PatternPart($0) } : nil
        middle = parts.dropFirst().dropLast().filter { !$0.isEmpty }.map { PatternPart($0) }
        self.ignoresCase = ignoresCase
    }

    /// Texts or binary that contain a part, or end with it.
    init(_ match: TextMatch, _ part: [UInt8]) {
        first = PatternPart(match == .startsWith ? part : [])
        middle = match == .contains ? [PatternPart(part)] : []
        last = PatternPart(match == .endsWith ? part : [])
        ignoresCase = false
    }

    /// The same as a range, if it is one: all texts that begin with something, or only one text.
    var range: ByteRange? {
        guard !ignoresCase, let first = first.bytes else { return nil }
        guard let last else { return ByteRange(.equal, first) }
        return middle.isEmpty && last.bytes?.isEmpty == true ? ByteRange(prefix: first) : nil
    }

    /// What texts end with, if nothing else is asked of them.
    var end: [UInt8]? {
        first.bytes?.isEmpty == true && middle.isEmpty && !ignoresCase ? last?.bytes : nil
    }

    /// The range of everything that begins as the pattern does.
    var bounds: ByteRange {
        ignoresCase ? .all : ByteRange(prefix: first.leadingBytes)
    }

    /// Whether a text matches, which is in lower case if it has to be.
    @inline(__always)
    func matches(_ text: UnsafeRawBufferPointer) -> Bool {
        guard var position = first.end(in: text, from: 0) else { return false }
        guard let last else { return position == text.count }
        for part in middle {
            guard let end = part.firstEnd(in: text, from: position) else { return false }
            position = end
        }
        guard let start = last.start(atEndOf: text), start >= position else { return false }
        return last.end(in: text, from: start) == text.count
    }
}

/// One character of a pattern.
enum PatternCharacter: Sendable, Equatable {
    case any
    case one(Unicode.Scalar)
}

/// Characters that must follow one another.
struct PatternPart: Sendable {
    /// The characters as bytes, if none of them may be any.
    let bytes: [UInt8]?
    private let characters: [PatternCharacter]
    // One of the two is used, depending on `bytes`.
    private let byteSearch: ByteSearch
    private let characterSearch: CharacterSearch

    init(_ characters: [PatternCharacter]) {
        guard characters.contains(.any) else {
            self = PatternPart(characters.flatMap { $0.utf8 })
            return
        }
        bytes = nil
        self.characters = characters
        byteSearch = ByteSearch([])
        characterSearch = CharacterSearch(characters)
    }

    init(_ bytes: [UInt8]) {
        self.bytes = bytes
        characters = []
        byteSearch = ByteSearch(bytes)
        characterSearch = CharacterSearch([])
    }

    /// What comes before the first character that may be any.
    var leadingBytes: [UInt8] {
        bytes ?? characters.prefix { $0 != .any }.flatMap { $0.utf8 }
    }

    /// Where the part ends if it stands at a position, else nil.
    func end(in text: UnsafeRawBufferPointer, from start: Int) -> Int? {
        if let bytes {
            if bytes.isEmpty { return start }
            let end = start &+ bytes.count
            guard end <= text.count else { return nil }
            let found = UnsafeRawBufferPointer(rebasing: text[start..<end])
            return bytes.withUnsafeBytes { ByteOrder.areSame($0, found) } ? end : nil
        }
        var position = start
        for character in characters {
            guard position < text.count else { return nil }
            let scalar = UTF8Text.scalar(in: text, at: &position)
            if case .one(let wanted) = character, wanted.value != scalar { return nil }
        }
        return position
    }

    /// Where the part would have to begin to end with the text; nil if the text is too short.
    func start(atEndOf text: UnsafeRawBufferPointer) -> Int? {
        if let bytes { return bytes.count <= text.count ? text.count &- bytes.count : nil }
        var position = text.count
        for _ in characters {
            guard position > 0 else { return nil }
            position &-= 1
            while position > 0 && UTF8Text.isContinuation(text[position]) { position &-= 1 }
        }
        return position
    }

    /// Where the part ends the first time that it stands at a position or behind it, else nil.
    func firstEnd(in text: UnsafeRawBufferPointer, from start: Int) -> Int? {
        bytes == nil
            ? characterSearch.firstEnd(in: text, from: start)
            : byteSearch.firstEnd(in: text, from: start)
    }
}

extension PatternCharacter {
    fileprivate var utf8: [UInt8] {
        switch self {
        case .any: []
        case .one(let scalar): Array(String(scalar).utf8)
        }
    }
}
