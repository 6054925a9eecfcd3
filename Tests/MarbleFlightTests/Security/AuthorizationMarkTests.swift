import Testing

@testable import MarbleFlight

struct AuthorizationMarkTests {
    @Test func `a mark alone is no credential`() {
        let metadata: FlightMetadata = ["authorization": "MarbleSession names"]
        #expect(FlightCredentials.authorization(metadata) == nil)
        #expect(AuthorizationMark.text(in: metadata) == "names")
    }

    @Test func `a credential stays as it is beside a mark`() {
        var metadata: FlightMetadata = ["authorization": "Bearer secret"]
        #expect(AuthorizationMark.text(in: metadata) == nil)
        metadata.add("authorization", "MarbleSession none")
        #expect(FlightCredentials.authorization(metadata) == "Bearer secret")
        #expect(AuthorizationMark.text(in: metadata) == "none")
    }

    @Test func `the first credential counts, and the last one is returned`() {
        var metadata: FlightMetadata = ["authorization": "Bearer statement"]
        metadata.add("authorization", "Bearer stored")
        metadata.add("authorization", "MarbleSession +names")
        #expect(FlightCredentials.authorization(metadata) == "Bearer statement")
        #expect(AuthorizationMark.text(in: metadata) == "names")
        #expect(
            AuthorizationMark.stored(in: metadata, isOpening: false) == .credential("Bearer stored")
        )
    }

    @Test func `only the opening call shows that a credential is stored`() {
        var metadata: FlightMetadata = ["authorization": "Bearer secret"]
        #expect(AuthorizationMark.stored(in: metadata, isOpening: false) == nil)
        #expect(
            AuthorizationMark.stored(in: metadata, isOpening: true) == .credential("Bearer secret"))
        metadata.add("authorization", "MarbleSession names")
        #expect(AuthorizationMark.stored(in: metadata, isOpening: true) == .nothing)
    }
}
