/// Pauses the expiry of some tables with leases (`docs/formats/sources.md`), so that a crash delays it only briefly.
package struct ExpiryPause: Sendable {
    private let tables: [String]
    private let cluster: ConnectorClient

    private static let prefix: String = "marble.expiry_paused_until="
    private static let leaseMicroseconds: Int64 = 30_000_000
    private static let renewalInterval: Duration = .seconds(5)

    package init(of tables: [String], in cluster: ConnectorClient) {
        self.tables = tables
        self.cluster = cluster.outsideTransaction
    }

    /// An expiry can still occur if it was already proposed, or if a renewal fails, so the caller must detect it.
    package func during(_ body: () async throws -> Void) async throws {
        guard !tables.isEmpty else { return try await body() }
        try await renew()
        let renewal = Task {
            while (try? await Task.sleep(for: Self.renewalInterval)) != nil { try? await renew() }
        }
        var failure: (any Error)?
        do { try await body() } catch { failure = error }
        renewal.cancel()
        await renewal.value
        await briefly { try? await store(nil) }
        if let failure { throw failure }
    }

    private func renew() async throws {
        let now = try await cluster.integer("SELECT epoch_us(now())")
        try await store("\(Self.prefix)\(now &+ Self.leaseMicroseconds)")
    }

    /// It leaves the positions of other programs alone.
    private func store(_ value: String?) async throws {
        for var position in try await cluster.positions(tables)
        where position.value?.hasPrefix(Self.prefix) != false {
            try await cluster.set(&position, to: value)
        }
    }
}
