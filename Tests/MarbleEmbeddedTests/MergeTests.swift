import Foundation
import MarbleEmbedded
import Testing

@Suite struct MergeTests {
    private struct Order: Codable, Equatable {
        var id: Int
        var customer: String
        var state: String?
    }

    private struct Status: Codable {
        var id: Int
        var state: String?
    }

    @Test func `a merge writes only its type's columns`() async throws {
        let directory: String = FileManager.default.temporaryDirectory
            .appendingPathComponent("marble-test-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let db = try await MarbleDatabase.open(directory)
        try await db.write([Order(id: 1, customer: "Ada")], to: "orders", key: "id")
        try await db.merge([Status(id: 1, state: "shipped")], into: "orders")
        let error = await #expect(throws: MarbleDatabaseError.self) {
            try await db.merge([Status(id: 2, state: "lost")], into: "orders")
        }
        #expect(error?.code == .doesNotFit)
        #expect(
            try await db.read("orders", as: Order.self).all() == [
                Order(id: 1, customer: "Ada", state: "shipped")
            ])
        await db.close()
    }
}
