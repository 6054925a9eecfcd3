/// A condition that has been read, but isn't bound to a table's columns and to parameters yet: that can be done often.
package struct ParsedCondition: Sendable {
    let text: ConditionText
    let syntax: ConditionSyntax

    /// Reads a condition. Throws an error that says where it is wrong.
    package init(_ text: String) throws(QueryError) {
        self.text = try ConditionText(text)
        syntax = try ConditionParser.parse(self.text)
    }
}
