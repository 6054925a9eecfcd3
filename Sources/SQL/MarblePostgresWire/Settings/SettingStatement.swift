internal import MarbleArrow
internal import MarblePostgresValues
internal import MarbleSQLSyntax

/// A `SET`, `RESET`, `SHOW` or `SELECT set_config(…)`, as the protocol describes it.
struct SettingStatement: Sendable {
    let syntax: SQLSettingStatement
    /// Whether it is DuckDB's `USE`, whose schema must exist.
    var isUse: Bool = false

    static let resetAll: SettingStatement = SettingStatement(syntax: .reset(nil))

    /// Has no fields unless the statement returns rows.
    var schema: ArrowSchema {
        let names: [String] =
            switch syntax {
            case .set, .reset: []
            case .show(nil): ["name", "setting", "description"]
            case .show(let name?): [Setting.all[name]?.name ?? name]
            case .select(let calls): calls.map(\.column)
            }
        return ArrowSchema(names.map { ArrowField($0, .utf8) })
    }

    var parameterTypes: [UInt32] {
        guard case .select(let calls) = syntax else { return [] }
        let (text, boolean): (UInt32, UInt32) = (25, 16)
        var types: [UInt32] = []
        for call in calls {
            for case (let position, .parameter(let number)) in call.arguments.enumerated() {
                while types.count <= number { types.append(text) }
                if position == 2 { types[number] = boolean }
            }
        }
        return types
    }
}
