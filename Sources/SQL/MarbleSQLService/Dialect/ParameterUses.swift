internal import MarbleArrow
internal import MarblePostgresValues
internal import MarbleQuery
internal import MarbleSQLSyntax

/// The parameters that occur in a statement, and the casts that give them the client's types.
struct ParameterUses {
    private let sites: ValueSites
    /// For each of the client's values; nil if its type is to be inferred.
    let declared: [UInt32?]
    /// The positions of the values that occur, in ascending order.
    let positions: [Int]
    /// The sites of each of those.
    private let uses: [[ValueSite]]

    /// The OIDs that leave a type open: none, and `unknown`.
    private static let openTypes: [UInt32] = [0, 705]

    init(_ sites: ValueSites, declaredTypes: [UInt32]) throws {
        var found: [Int: [ValueSite]] = [:]
        for site in sites.all {
            guard case .parameter(let number) = site.value else { continue }
            guard (1...Int(UInt16.max)).contains(number) else {
                throw WireError(.syntaxError, "there is no parameter $\(number)")
            }
            found[number - 1, default: []].append(site)
        }
        let sorted = found.sorted { $0.key < $1.key }
        (self.sites, positions, uses) = (sites, sorted.map(\.key), sorted.map(\.value))
        let missingCount = max((positions.last ?? -1) + 1 - declaredTypes.count, 0)
        declared =
            declaredTypes.map { Self.openTypes.contains($0) ? nil : $0 }
            + repeatElement(nil, count: missingCount)
    }

    var notices: DialectNotices { sites.notices }

    /// The declared type, or else the one that its first site is cast to.
    private func oid(_ index: Int) -> UInt32? {
        declared[positions[index]] ?? uses[index][0].cast?.type?.oid
    }

    /// - Parameter described: the parameters of `describedText`.
    func parameters(in described: [ArrowField]) -> [TypedParameter] {
        uses.indices.map { index in
            let isCastToNumeric = uses[index].allSatisfy { $0.cast?.isOpenNumeric == true }
            var parameter = TypedParameter(
                oid: oid(index),
                context: described.count == uses.count ? described[index] : PostgresType.text.field,
                isCastToNumeric: isCastToNumeric)
            let own = uses[index].compactMap(\.use)
            parameter.isOperand = !uses[index].allSatisfy(isPassedOn)
            parameter.isFactor = isCastToNumeric || own.contains { $0.role == .factor }
            parameter.isOnlyInArithmetic = own.allSatisfy { $0.role == .term || $0.role == .factor }
            parameter.isConverted = uses[index].contains {
                isPassedOn($0) && !returnsArray($0, index)
            }
            return parameter
        }
    }

    /// The statement with the given types wherever they can change those of the result or of other parameters.
    var describedText: String {
        text(keepsCasts: true) { index, use in
            guard let field = oid(index).flatMap(PostgresType.init(oid:))?.field,
                ValueKind(field) != .text, !isPlain(use, field)
            else { return nil }
            return field
        }
    }

    /// The statement with the types that the values can't carry themselves.
    func text(for parameters: [TypedParameter]) -> String {
        text(keepsCasts: false) { index, use in
            let field = parameters[index].field
            let kind = ValueKind(field)
            guard !parameters[index].isNumeric, kind != .text else { return nil }
            // DuckDB reads a string like a literal, but not a list of strings.
            if kind.isNested {
                return field.hasDeclaredTypes && use.role != .converted ? field : nil
            }
            return isPlain(use, field) ? nil : field
        }
    }

    /// The result, in which a column that is only a parameter has its type, and decimals may have any digits if values decide them.
    func schema(_ described: ArrowSchema) -> ArrowSchema {
        var fields = described.fields
        for (index, sites) in uses.enumerated() {
            for site in sites where site.cast?.hasModifier != true {
                guard let column = site.column, column < fields.count,
                    let type = site.cast.map(\.type) ?? oid(index).flatMap(PostgresType.init(oid:)),
                    ValueKind(type.field.leaf) == ValueKind(fields[column].leaf), type.size != 1
                else { continue }
                fields[column] = type.column(named: fields[column].name)
            }
        }
        if uses.joined().contains(where: {
            $0.cast?.isOpenNumeric == true || $0.use?.mayShapeResult == true
        }) {
            fields = fields.map {
                $0.transformed {
                    if ValueKind($0).isNumeric { $0.metadata[PostgresType.unconstrainedKey] = "" }
                }
            }
        }
        return ArrowSchema(fields)
    }

    /// Whether the value is returned, cast or stored, without any computation.
    private func isPassedOn(_ site: ValueSite) -> Bool {
        site.column != nil || site.use?.role == .converted && site.cast?.isOpenNumeric != true
            || site.use?.role == .compared && site.use?.isInCondition == false && sites.isUpdate
    }

    /// Whether an array is returned with its own type. It then needs no cast, which would fix its dimensions.
    private func returnsArray(_ site: ValueSite, _ index: Int) -> Bool {
        guard site.column != nil else { return false }
        guard let cast = site.cast else { return true }
        return cast.dimensionCount == 1 && !cast.hasModifier && cast.type?.oid == oid(index)
            && cast.type?.field.hasDeclaredTypes == false
    }

    /// Whether a value is only stored, compared, or added to a column.
    private func isPlain(_ use: ParameterSite, _ field: ArrowField) -> Bool {
        switch use.role {
        case .converted, .compared, .comparedList: true
        case .term: sites.isUpdate && ValueKind(field).isNumber
        case .factor, .nullTest, .other: false
        }
    }

    private func text(
        keepsCasts: Bool, castingTo type: (_ index: Int, ParameterSite) -> ArrowField?
    ) -> String {
        let indices = Dictionary(uniqueKeysWithValues: zip(positions, 0...))
        return sites.statement {
            let site = sites.all[$0]
            guard case .parameter(let number) = site.value, let index = indices[number - 1] else {
                return nil
            }
            let name = "$\(index + 1)"
            // DuckDB's `numeric` has three decimal places, whereas the value has its own.
            if !keepsCasts, let cast = site.cast, cast.isOpenNumeric || returnsArray(site, index) {
                return .cast("(\(name))")
            }
            let target = site.cast == nil ? site.use.flatMap { type(index, $0) }?.sqlTypeName : nil
            return .value(target.map { "CAST(\(name) AS \($0))" } ?? name)
        }
    }
}

extension ValueSite.Cast {
    /// Nil for a type that PostgreSQL lacks.
    var type: PostgresType? { PostgresType(named: name).map { dimensionCount > 0 ? $0.array : $0 } }

    var isOpenNumeric: Bool { !hasModifier && PostgresType(named: name) == .numeric }
}
