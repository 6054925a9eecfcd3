internal import Foundation
internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax

/// Chooses the types to announce for a statement's parameters, to which drivers convert their values.
///
/// DuckDB reports no types at all if one is ambiguous, and otherwise that of the other operand, which may be too narrow. It is
/// therefore asked to bind variants of the statement. None of them runs.
///
/// For a result in stored form, each parameter has exactly the type of its context, as PostgreSQL's drivers expect.
struct ParameterInference {
    private enum Choice: Equatable {
        case type(ArrowType)
        case number(exactScale: Int?)
    }

    /// The types that are tried where DuckDB infers none.
    private struct Candidate: Equatable {
        let name: String
        let choice: Choice

        static let text = Self(name: "VARCHAR", choice: .type(.utf8))
        static let number = Self(name: "DOUBLE", choice: .number(exactScale: 0))
        static let integer = Self(name: "INTEGER", choice: .type(.int64))
        static let timestamp = Self(
            name: "TIMESTAMP", choice: .type(.timestamp(.microsecond, timezone: nil)))
        static let instant = Self(
            name: "TIMESTAMP WITH TIME ZONE",
            choice: .type(.timestamp(.microsecond, timezone: SQLTimeZone.utc)))
        static let date = Self(name: "DATE", choice: .type(.date32))
        static let interval = Self(name: "INTERVAL", choice: .type(.interval(.monthDayNano)))
        static let all: [Self] =
            [
                .text, .number, .integer, .timestamp, .date, .interval,
            ] + others
        /// Those that round no value come first.
        static let operands: [Self] = [
            Self(name: "DECIMAL(18,3)", choice: .type(.decimal128(precision: 18, scale: 3))),
            Self(name: "BIGINT", choice: .type(.int64)),
            Self(name: "INTEGER", choice: .type(.int32)),
            .instant, .timestamp, .date, .interval,
        ]
        static let others: [Self] = [
            Self(name: "BOOLEAN", choice: .type(.bool)), Self(name: "BLOB", choice: .type(.binary)),
            Self(name: "VARCHAR[]", choice: .type(.list(ArrowField("item", .utf8)))),
        ]

        static func of(_ field: ArrowField) -> Self? {
            field.sqlTypeName.map { Self(name: $0, choice: .type(field.type)) }
        }

        /// Some functions refuse a null for a number, and no string suits all functions.
        var sample: String {
            let isNumber =
                if case .type(let type) = choice {
                    type.exactDigits != nil || type == .float64
                } else { true }
            return "CAST(\(isNumber ? "1" : "NULL") AS \(name))"
        }
    }

    private let original: ParameterSites
    private let repeated: RepeatedParameters
    /// Those whose types are inferred.
    private var sites: ParameterSites { repeated.sites }
    private let connection: SQLConnection
    private let reported: ArrowSchema
    private let isChange: Bool
    private let form: SQLResultForm
    /// The types of the sites' contexts, in stored form.
    private var contexts: [Int: ArrowField] = [:]
    /// By the sites' indices.
    private var choices: [Int: Choice] = [:]
    /// For the parameters with a site whose type DuckDB doesn't infer, by their identifiers.
    private var guesses: [String: Candidate] = [:]
    /// Keeps the work linear for a statement with thousands of parameters.
    private var remainingVariantCount: Int

    private static let boundTokenCountMax: Int = 500_000
    /// With more decimal places, a double is exact only below a billion.
    private static let numberScaleMax: Int = 6
    /// Functions whose results have a wide type, however small they are.
    private static let measures: [String] = [
        "SUM", "COUNT", "COUNT_IF", "LEN", "LENGTH", "DATEDIFF", "DATE_DIFF", "YEAR", "MONTH",
        "DAY", "HOUR", "MINUTE", "SECOND",
    ]

    init(_ statement: SQLStatement, isChange: Bool, on connection: SQLConnection)
        throws(FlightError)
    {
        original = statement.sites
        repeated = RepeatedParameters(original)
        reported = try statement.parameterSchema()
        self.connection = connection
        self.isChange = isChange
        form = statement.form
        remainingVariantCount = 8 + Self.boundTokenCountMax / (repeated.sites.tokenCount + 1)
        if form.isStored { chooseByContext() } else { choose() }
    }

    var parameterSchema: ArrowSchema {
        let indices = Dictionary(grouping: sites.all.indices) { sites.all[$0].identifier }
        return ArrowSchema(
            reported.fields.map { field -> ArrowField in
                let own: [Int] = indices[repeated.representative(of: field.name.lowercased())] ?? []
                // A string suits all sites, because DuckDB reads it like a literal.
                let found = own.compactMap { contexts[$0] }
                if let context = found.first(where: { $0.type == .utf8 && !$0.hasDeclaredTypes })
                    ?? found.first
                {
                    return ArrowField(field.name, context.type, metadata: context.metadata)
                }
                let choice: Choice? =
                    Self.common(own.compactMap { choices[$0] })
                    ?? (form.isStored ? nil : own.first.flatMap(choice(beside:)))
                switch choice {
                case .type(let type): return ArrowField(field.name, type)
                case .number(let scale):
                    return NumberParameter(exactScale: scale).field(named: field.name)
                case nil: return ArrowField(field.name, field.type == .null ? .utf8 : field.type)
                }
            })
    }

    /// The columns of the result for values of the announced types. Never empty, because drivers take a statement without columns
    /// for an update.
    var resultSchema: ArrowSchema {
        func schema(areConstants: Bool = true, _ expression: (_ identifier: String) -> String)
            -> ArrowSchema?
        {
            let text: String = original.statement {
                isUnnested($0)
                    ? "NULL"
                    : (areConstants ? number(at: $0, in: original) : nil)
                        ?? expression(original.all[$0].identifier)
            }
            return try? SQLStatement(text, on: connection, form: form).expectedSchema()
        }
        func guess(_ identifier: String) -> Candidate? {
            guesses[repeated.representative(of: identifier)]
        }
        func cast(_ identifier: String) -> String {
            guess(identifier).map { "CAST($\(identifier) AS \($0.name))" } ?? "$\(identifier)"
        }
        guard let typed = schema(areConstants: false, cast) else {
            // Some functions need a constant.
            return schema { guess($0)?.sample ?? "NULL" } ?? schema { _ in "NULL" }
                ?? ArrowSchema([ArrowField("unknown", .null)])
        }
        // A column without an alias is named after its expression.
        return ArrowSchema(
            typed.fields.map { field in
                var field: ArrowField = field
                var (name, rest) = ("", field.name[...])
                for match in field.name.matches(of: #/CAST\(\$(\w+) AS /#) {
                    let following = field.name[match.range.upperBound...]
                    // DuckDB 1.5 quotes some types.
                    guard match.range.lowerBound >= rest.startIndex,
                        let type = guess(String(match.1))?.name,
                        let end = ["\(type))", "\"\(type)\")"].first(where: {
                            following.starts(with: $0)
                        })
                    else { continue }
                    name += "\(rest[..<match.range.lowerBound])$\(match.1)"
                    rest = following.dropFirst(end.count)
                }
                field.name = name + rest
                return field
            })
    }

    /// DuckDB binds a table function's parameter as a null without its cast, so its own description has wrong types.
    var correctsResult: Bool { !isChange && original.all.indices.contains(where: isUnnested) }

    private func isUnnested(_ index: Int) -> Bool {
        form.isStored && ParameterContext(of: index, in: original).isUnnested
    }

    // MARK: Choosing

    private mutating func choose() {
        let all: [ParameterSite] = sites.all
        for (sql, indices) in sites.insertions {
            let stored: ArrowSchema? = try? SQLStatement(sql, on: connection).parameterSchema()
            for (index, field) in zip(indices, stored?.fields ?? []) where field.type != .null {
                choices[index] = .type(field.type.widened)
            }
        }
        for index in all.indices where all[index].role == .comparedList {
            guard let item = bind([index], usesGuesses: false)[index]?.type else { continue }
            let isNarrow: Bool =
                item.exactDigits?.precision ?? .max <= NumberParameter.digitCountMax
            choices[index] = .type(.list(ArrowField("item", isNarrow ? .float64 : item)))
        }
        let plain: [Int] = all.indices.filter {
            !all[$0].isArithmetic && all[$0].role != .nullTest && choices[$0] == nil
        }
        let known = Dictionary(reported.fields.map { ($0.name.lowercased(), $0.type) }) {
            first, _ in first
        }
        var types: [Int: ArrowType] = [:]
        for index in plain where known[all[index].identifier] != .null {
            types[index] = known[all[index].identifier]
        }
        let needsOperands: Bool = all.contains(where: \.isArithmetic) && !bindsWithGuesses()
        if needsOperands { guessTimesBesideIntervals() }
        types.merge(inferAll(plain.filter { types[$0] == nil }).mapValues(\.type)) { first, _ in
            first
        }
        for index in all.indices where all[index].isArithmetic {
            choices[index] = choice(ofArithmetic: index)
        }
        if needsOperands {
            types.merge(inferAll(plain.filter { types[$0] == nil }).mapValues(\.type)) { first, _ in
                first
            }
        }
        // In `id * ? > ?`, the first value decides whether the second can have a fraction.
        let exact: [Int] = plain.filter {
            all[$0].role != .converted && types[$0]?.exactDigits != nil
        }
        let promoted = guesses.values.contains(.number) ? inferAll(exact) : [:]
        for index in plain {
            if promoted[index]?.type == .float64 {
                choices[index] = .number(exactScale: 0)
            } else if let type = types[index] {
                choices[index] = choice(at: index, inferred: type)
            }
        }
        let typed = Set<String>(choices.keys.map { all[$0].identifier })
        var isBindable: Bool?
        for index in plain where types[index] == nil {
            // Only an argument's type can make a statement bind that doesn't yet.
            if all[index].role == .other {
                isBindable = nil
            } else if isBindable == nil {
                isBindable = bindsWithGuesses()
            }
            let guess: Candidate = guess(
                index, among: isBindable == false ? [] : Candidate.all)
            if guess != .text || !typed.contains(all[index].identifier) {
                choices[index] = guess.choice
            }
        }
        for site in all where site.role == .nullTest && !typed.contains(site.identifier) {
            guesses[site.identifier] = guesses[site.identifier] ?? .text
        }
    }

    private mutating func choice(at index: Int, inferred type: ArrowType) -> Choice {
        guard let (precision, scale) = type.exactDigits else { return .type(type) }
        let site: ParameterSite = sites.all[index]
        guard precision <= NumberParameter.digitCountMax else {
            let isComputed: Bool =
                site.role == .compared
                && sites.site(site, followsCallOf: Self.measures)
            return isComputed && scale <= Self.numberScaleMax
                ? .number(exactScale: scale) : .type(type)
        }
        if site.role == .compared { return .number(exactScale: nil) }
        if site.role == .other, binds(index, as: .number) { return .number(exactScale: 0) }
        return .type(type.widened)
    }

    private mutating func choice(ofArithmetic index: Int) -> Choice {
        let site: ParameterSite = sites.all[index]
        let operand: ArrowType? =
            sites.operand(of: site) == nil ? nil : bind([index], usesGuesses: false)[index]?.type
        let times: [Candidate] = operand == .date32 ? [.date] : [.timestamp, .date]
        let guess: Candidate = guess(index, among: [.number, .integer] + times + [.interval])
        guard guess == .number, let operand else { return guess.choice }
        if operand == .float64 || operand == .float32 { return .type(.float64) }
        guard site.role == .term, let (precision, scale) = operand.exactDigits,
            precision > NumberParameter.digitCountMax
        else { return guess.choice }
        // `SET n = n + ?` can store all 64 bits, and no fraction.
        let isCounter: Bool =
            isChange && !site.isInCondition && (operand == .int64 || operand == .uint64)
        if isCounter, sites.incrementsColumn(site) { return .type(.int64) }
        return scale > Self.numberScaleMax ? .type(operand) : .number(exactScale: scale)
    }

    /// In `? IS NULL OR id = ?` and `id = ? OR ? IS NULL`, both parameters get the same value.
    private func choice(beside index: Int) -> Choice? {
        let step = sites.isLastAlternative(sites.all[index]) ? -1 : 1
        return choices[index + step] ?? choices[index - step]
    }

    /// What suits all sites of one parameter.
    private static func common(_ choices: [Choice]) -> Choice? {
        guard choices.contains(where: { $0 != choices.first }) else { return choices.first }
        let scales: [Int] = choices.compactMap { choice -> Int? in
            switch choice {
            case .number(let scale): scale ?? 0
            case .type(.float32), .type(.float64): 0
            case .type(let type): type.exactDigits?.scale
            }
        }
        guard scales.count == choices.count else {
            return choices.first { $0 != .type(.date32) }
        }
        return .number(exactScale: scales.max())
    }

    // MARK: Choosing by context

    private mutating func chooseByContext() {
        let all = sites.all
        for (sql, indices) in sites.insertions + (isChange ? sites.assignments : []) {
            let stored = try? SQLStatement(sql, on: connection, form: form).parameterSchema()
            for (index, field) in zip(indices, stored?.fields ?? []) where field.type != .null {
                contexts[index] = field
            }
        }
        guessTimesBesideIntervals()
        // As parameters, these sites would give wrong types to those that are compared with their rows.
        let unnested = Set(all.indices.filter { ParameterContext(of: $0, in: sites).isUnnested })
        let known = Dictionary(
            (unnested.isEmpty ? reported.fields : []).map { ($0.name.lowercased(), $0) }
        ) { first, _ in
            first
        }
        for (index, site) in all.enumerated() where contexts[index] == nil && site.role != .nullTest
        {
            if site.isArithmetic {
                chooseByOperand(index)
            } else if let field = context(of: index) ?? known[site.identifier], field.type != .null
            {
                contexts[index] = field
            }
        }
        let open = all.indices.filter { contexts[$0] == nil && choices[$0] == nil }
        contexts.merge(
            inferAll(open.filter { all[$0].role != .nullTest && !unnested.contains($0) })
        ) { first, _ in first }
        // The result is described with the type of each parameter's first site.
        for index in contexts.keys.sorted(by: >) {
            if let candidate = contexts[index].flatMap(Candidate.of) {
                guesses[all[index].identifier] = candidate
            }
        }
        for index in open where contexts[index] == nil && guesses[all[index].identifier] == nil {
            choices[index] =
                guess(index, among: [.text] + Candidate.operands + Candidate.others).choice
        }
    }

    private mutating func context(of index: Int) -> ArrowField? {
        let context = ParameterContext(of: index, in: sites)
        if sites.all[index].role == .comparedList {
            return type(of: context.operand, at: index).map { ArrowField("", .list($0)) }
        }
        if let other = type(of: context.concatenated, at: index),
            other.type == .binary || other.type.isNested
        {
            return other
        }
        return type(of: context.counterpart, at: index)
    }

    private mutating func chooseByOperand(_ index: Int) {
        let operand = type(of: ParameterContext(of: index, in: sites).operand, at: index)
        let own = operand.flatMap(Candidate.of)
        let guess = guess(index, among: (own.map { [$0] } ?? []) + Candidate.operands)
        if guess == own { contexts[index] = operand } else { choices[index] = guess.choice }
    }

    /// The type of an expression in the place of a site. The other sites of its parameter may have to match it, as in `GROUP BY`.
    private mutating func type(of expression: String?, at index: Int) -> ArrowField? {
        guard let expression else { return nil }
        let (site, item) = (sites.all[index], "CASE WHEN true THEN $1 ELSE \(expression) END")
        let typed = site.role == .comparedList ? "[\(item)]" : item
        let statement =
            variant { other, _ in other == index ? typed : nil }
            ?? variant { $1.identifier == site.identifier ? typed : nil }
        return (try? statement?.parameterSchema())?.fields.first { $0.type != .null }
    }

    /// A number for a site that is cast to one, because some functions refuse a null.
    private func number(at index: Int, in sites: ParameterSites) -> String? {
        form.isStored && ParameterContext(of: index, in: sites).isCastToNumber ? "1" : nil
    }

    // MARK: Asking DuckDB

    /// DuckDB rejects `NULL - INTERVAL 1 DAY` as ambiguous, so each such site would fail the variants of the others.
    private mutating func guessTimesBesideIntervals() {
        for site in sites.all where sites.precedesInterval(site) {
            guesses[site.identifier] = form.isStored ? .instant : .timestamp
        }
    }

    private mutating func bindsWithGuesses() -> Bool { variant { _, _ in nil } != nil }

    /// The first candidate with which the statement binds, or else the first; a string if there is none.
    private mutating func guess(_ index: Int, among candidates: [Candidate]) -> Candidate {
        let found: Candidate =
            candidates.first { binds(index, as: $0) } ?? candidates.first ?? .text
        guesses[sites.all[index].identifier] = found
        return found
    }

    private mutating func binds(_ index: Int, as candidate: Candidate) -> Bool {
        let identifier = sites.all[index].identifier
        return variant { $1.identifier == identifier ? candidate.sample : nil } != nil
    }

    /// Like `infer`, but doesn't bisect sites whose variants would all fail for another reason.
    private mutating func inferAll(_ indices: [Int]) -> [Int: ArrowField] {
        guard indices.count > 2, !bindsWithGuesses() else { return infer(indices) }
        let types = bind(indices, usesGuesses: true)
        let arguments: [Int] = indices.filter { types[$0] == nil && sites.all[$0].role == .other }
        return types.merging(infer(arguments)) { first, _ in first }
    }

    /// The types that DuckDB infers for sites. One ambiguous site hides those of the others, so they are bisected.
    private mutating func infer(_ indices: [Int]) -> [Int: ArrowField] {
        guard !indices.isEmpty else { return [:] }
        var types = bind(indices, usesGuesses: true)
        guard indices.count > 1 else { return types }
        let rest: [Int] = indices.filter { types[$0] == nil }
        for half in [rest[..<(rest.count / 2)], rest[(rest.count / 2)...]] {
            types.merge(infer(Array(half))) { first, _ in first }
        }
        return types
    }

    /// Binds the statement with parameters at only these sites. A site with an operand gets the operand's type.
    private mutating func bind(_ indices: [Int], usesGuesses: Bool) -> [Int: ArrowField] {
        let numbers = [Int: Int](uniqueKeysWithValues: zip(indices, 1...))
        let statement = variant(usesGuesses: usesGuesses) { [sites] index, site in
            guard let number = numbers[index] else { return nil }
            guard let other = sites.operand(of: site) else { return "$\(number)" }
            let typed = "CASE WHEN true THEN $\(number) ELSE \(other) END"
            return site.role == .comparedList ? "[\(typed)]" : typed
        }
        let fields: [ArrowField] = (try? statement?.parameterSchema())?.fields ?? []
        return Dictionary(
            uniqueKeysWithValues: zip(indices, fields).filter { $1.type != .null })
    }

    /// A site without an expression gets the sample of its guess, or a null.
    private mutating func variant(
        usesGuesses: Bool = true, _ expression: (Int, ParameterSite) -> String?
    ) -> SQLStatement? {
        guard remainingVariantCount > 0 else { return nil }
        remainingVariantCount -= 1
        let (all, guesses) = (sites.all, usesGuesses ? guesses : [:])
        let sql = sites.statement {
            expression($0, all[$0]) ?? number(at: $0, in: sites) ?? guesses[all[$0].identifier]?
                .sample ?? "NULL"
        }
        return try? SQLStatement(sql, on: connection, form: form.isStored ? form : SQLResultForm())
    }
}

extension ArrowType {
    /// JDBC's driver wraps a value around that exceeds a narrow integer type.
    fileprivate var widened: ArrowType { isNarrowInteger ? .int64 : self }

    /// The decimal digits that suffice for the values of an integer or decimal type.
    fileprivate var exactDigits: (precision: Int, scale: Int)? {
        isWholeNumber ? (isNarrowInteger ? 10 : 20, 0) : decimalDigits
    }
}
