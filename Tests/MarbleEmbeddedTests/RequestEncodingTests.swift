import MarbleClient
import MarbleFlight
import Testing

/// Nodes of earlier releases reject members that they don't know, so defaults must be omitted.
@Suite struct RequestEncodingTests {
    @Test func `a ticket has only the members that were specified`() throws {
        let cases: [(request: ReadRequest, json: String)] = [
            (.table("t"), #"{"table":"t"}"#),
            (
                .table(
                    "t", columns: ["a"], where: "a > 1", order: .any, limit: 2, consistency: .stale),
                #"{"columns":["a"],"consistency":"stale","limit":2,"order":"none","table":"t","where":"a > 1"}"#
            ),
            (.sql("SELECT 4 / 2"), #"{"sql":"SELECT 4 / 2"}"#),
            (.sql("COMMIT", transaction: "x"), #"{"sql":"COMMIT","transaction":"x"}"#),
            (.system("tables"), #"{"system":"tables"}"#),
        ]
        for (request, json) in cases { #expect(try request.ticket().text == json) }
    }

    @Test func `a batch's sequence is exact, and its operation is optional`() throws {
        let options = BatchOptions(session: "s", sequence: Int64.max)
        #expect(try options.text() == #"{"sequence":9223372036854775807,"session":"s"}"#)
    }
}
