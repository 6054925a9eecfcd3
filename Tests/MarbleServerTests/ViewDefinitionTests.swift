import Foundation
import MarbleSQLProcess
import MarbleSQLSyntax
import Testing

@testable import MarbleSQLService

struct ViewDefinitionTests {
    @Test(arguments: [
        ("select trim(s) from t", true),
        ("with u as (select * from t) select trim(s) from u", true),
        ("select * from (select trim(s) from t)", false),
        ("select trim(columns('s')) from t", false),
    ])
    func `a column keeps the name that another DuckDB gave it`(query: String, isListed: Bool) {
        let name: String = #"main."trim"(s)"#
        let definition = ViewDefinition(
            query: query, aliases: [],
            columns: [ViewDefinition.Column(name: name, type: "VARCHAR")],
            schema: Data(), sources: ["t"], digest: "")
        let same: SQLView = definition.view(named: "v", hasSameSources: true)
        let altered: SQLView = definition.view(named: "v", hasSameSources: false)
        #expect(same.aliases == [name])
        #expect(altered.aliases == (isListed ? [name] : []))
    }
}
