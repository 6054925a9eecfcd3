/// The position of an operator in its plan.
typealias Node = Int

/// A step of a plan. The raw values of the coding keys in this file are the stored format.
struct Operator: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case kind = "kind"
        case columns = "columns"
        case session = "session"
        case closing = "closing"
    }

    enum Kind: Codable, Sendable {
        enum CodingKeys: String, CodingKey {
            case source = "source"
            case constant = "constant"
            case clock = "clock"
            case project = "project"
            case union = "union"
            case join = "join"
            case aggregate = "aggregate"
            case window = "window"
        }

        enum SourceCodingKeys: String, CodingKey {
            case table = "table"
            case names = "names"
        }

        enum ConstantCodingKeys: String, CodingKey {
            case sql = "sql"
        }

        enum ProjectCodingKeys: String, CodingKey {
            case input = "input"
            case definitions = "definitions"
            case filter = "filter"
        }

        enum UnionCodingKeys: String, CodingKey {
            case inputs = "inputs"
        }

        enum JoinCodingKeys: String, CodingKey {
            case join = "join"
        }

        enum AggregateCodingKeys: String, CodingKey {
            case input = "input"
            case keys = "keys"
            case states = "states"
        }

        enum WindowCodingKeys: String, CodingKey {
            case window = "window"
        }

        case source(table: String, names: [Column: String])
        /// An item of `FROM` that reads no table.
        case constant(sql: String)
        /// One row with the time of the view's position, in the columns of `Clock`.
        case clock
        /// The filter applies to the input.
        case project(input: Node, definitions: [Definition], filter: String?)
        /// All inputs have its columns.
        case union(inputs: [Node])
        case join(join: Join)
        /// The first state counts the group's rows.
        case aggregate(input: Node, keys: [Column], states: [AggregateState])
        case window(window: Window)
    }

    /// The constant that a query without `FROM` reads.
    static let singleRow: String = "(SELECT 0)"

    var kind: Kind
    var columns: [Column]
    /// Set for an aggregate whose groups are the sessions of its keys.
    var session: Session?
    /// Set for a stage whose groups a watermark closes.
    var closing: Closing?

    var inputs: [Node] {
        switch kind {
        case .source, .constant, .clock: []
        case .project(let input, _, _), .aggregate(let input, _, _): [input]
        case .union(let inputs): inputs
        case .join(let join): [join.left, join.right]
        case .window(let window): [window.input]
        }
    }

    /// Its inputs, and the stages by which a join finds their rows.
    var dependencies: [Node] {
        guard case .join(let join) = kind else { return inputs }
        return inputs + [join.counts, join.leftKeyMap, join.rightKeyMap].compactMap(\.self)
    }

    var hasStage: Bool {
        if case .window(let window) = kind {
            window.isStoredInView != true
        } else {
            stageKeys != nil
        }
    }

    var requiresVersion2: Bool {
        switch kind {
        case .source, .constant, .project, .union: false
        case .clock: true
        case .join(let join): join.requiresVersion2
        case .aggregate(_, _, let states): states.contains(where: \.requiresVersion2)
        case .window(let window): window.isStoredInView == true || window.reach != nil
        }
    }

    var requiresVersion3: Bool {
        guard case .aggregate(_, _, let states) = kind else { return closing != nil }
        return closing != nil || session != nil || states.contains { $0.merge == .quantiles }
    }

    /// The same operator with other inputs.
    func reading(_ place: (Node) -> Node) -> Operator {
        var own = self
        switch kind {
        case .source, .constant, .clock: break
        case .project(let input, let definitions, let filter):
            own.kind = .project(input: place(input), definitions: definitions, filter: filter)
        case .union(let inputs): own.kind = .union(inputs: inputs.map(place))
        case .aggregate(let input, let keys, let states):
            own.kind = .aggregate(input: place(input), keys: keys, states: states)
        case .join(var join):
            (join.left, join.right, join.counts) = (
                place(join.left), place(join.right), join.counts.map(place)
            )
            (join.leftKeyMap, join.rightKeyMap) = (
                join.leftKeyMap.map(place), join.rightKeyMap.map(place)
            )
            own.kind = .join(join: join)
        case .window(var window):
            window.input = place(window.input)
            own.kind = .window(window: window)
        }
        return own
    }

    /// The columns that identify a group or a partition; nil unless the operator's rows are stored.
    var stageKeys: [Column]? {
        switch kind {
        case .aggregate(_, let keys, _): keys
        case .window(let window): window.keys
        default: nil
        }
    }
}

struct Definition: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case column = "column"
        case sql = "sql"
        case expands = "expands"
    }

    var column: Column
    var sql: String
    /// Whether it calls `unnest`, and so determines the number of rows.
    var expands: Bool = false
}
