/// The fields of the command format that an operation uses. The others are reserved: a later release may give them a meaning.
struct CommandFields: OptionSet {
    let rawValue: UInt16

    static let tableID = CommandFields(rawValue: 1 << 8)
    static let sequence = CommandFields(rawValue: 1 << 9)
    static let rowCount = CommandFields(rawValue: 1 << 10)
    static let stream = CommandFields(rawValue: 1 << 11)
    static let condition = CommandFields(rawValue: 1 << 12)
    static let text = CommandFields(rawValue: 1 << 13)
    static let header = CommandFields(rawValue: 1 << 14)
    static let body = CommandFields(rawValue: 1 << 15)
    static let all = CommandFields(rawValue: .max)
    static let creation: CommandFields = [.ifNotExists, .tableID, .sequence, .text, .header, .body]

    static let ifNotExists: CommandFields = .flags(CommandFormat.ifNotExistsFlag)
    static let replaces: CommandFields = .flags(CommandFormat.replacesFlag)
    static let cascades: CommandFields = .flags(CommandFormat.cascadesFlag)
    static let truncates: CommandFields = .flags(CommandFormat.truncatesFlag)
    static let removes: CommandFields = .flags(CommandFormat.removesFlag)
    static let followed: CommandFields = .flags(CommandFormat.followedFlag)
    static let opensTail: CommandFields = .flags(CommandFormat.opensTailFlag)
    static let parks: CommandFields = [.flags(CommandFormat.parksFlag), .sequence]
    static let omitsColumns: CommandFields = .flags(CommandFormat.omitsColumnsFlag)
    static let limitsPerSchema: CommandFields = .flags(CommandFormat.limitsPerSchemaFlag)

    /// Bits of the layout byte.
    static func flags(_ bits: UInt8) -> CommandFields { CommandFields(rawValue: UInt16(bits)) }

    /// The fields of a command that are not zero or empty.
    static func present(in prefix: CommandDecoder.Prefix) -> CommandFields {
        var fields: CommandFields = .flags(prefix.layout)
        if prefix.tableID != 0 { fields.insert(.tableID) }
        if prefix.sequence != 0 { fields.insert(.sequence) }
        if prefix.rowCount != 0 { fields.insert(.rowCount) }
        if prefix.streamID ?? 0 != 0 || prefix.part != nil { fields.insert(.stream) }
        if prefix.condition != nil { fields.insert(.condition) }
        if !prefix.text.isEmpty { fields.insert(.text) }
        if !prefix.header.isEmpty { fields.insert(.header) }
        if !prefix.body.isEmpty { fields.insert(.body) }
        return fields
    }
}
