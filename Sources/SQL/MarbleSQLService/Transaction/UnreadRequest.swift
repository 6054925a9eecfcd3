package import MarbleFlight
package import NIOCore

/// What is known about a request that is refused before it is parsed, and so before its transaction is known.
package struct UnreadRequest {
    /// A body is searched for at most so many names. Beyond that, it is assumed to contain one.
    private static let searchCountMax: Int = 16

    private let user: String?
    private let address: SocketAddress?
    private let clients: [SQLClient]
    private let transactions: [String]
    private let body: ByteBuffer?

    /// - Parameters:
    ///   - transactions: those that its headers name.
    ///   - body: nil if it hasn't arrived.
    package init(
        user: String?, address: SocketAddress?, clients: [SQLClient], transactions: [String],
        body: ByteBuffer?
    ) {
        (self.user, self.address, self.clients) = (user, address, clients)
        (self.transactions, self.body) = (transactions, body)
    }

    /// The error for its client. It invites no retry if the request may belong to a transaction that has had an effect.
    package func status(of refusal: FlightError, in sql: SQLService) -> FlightError {
        guard refusal.invitesRetry, let effect = lastingEffect(in: sql) else { return refusal }
        return refusal.afterPartialCommit(effect)
    }

    private func lastingEffect(in sql: SQLService) -> String? {
        let all: SQLTransactions = sql.resources.transactions
        for name in transactions {
            if let effect = all.lastingEffect(of: name) { return effect }
            if EffectMarking(sql: sql).isMarkedElsewhere(name) { return LastingEffects.unknown }
        }
        let candidates: [SQLTransactions.Effect] = all.lastingEffects(of: user)
        if let own = candidates.first(where: isOfSameClient) { return own.description }
        guard let body else { return nil }
        guard candidates.count <= Self.searchCountMax else { return LastingEffects.unknown }
        return candidates.first { Self.contains(Array($0.transaction.utf8), in: body) }?.description
    }

    /// `firstRange(of:)` isn't specialized, and would take seconds for a large body.
    private static func contains(_ name: [UInt8], in body: ByteBuffer) -> Bool {
        body.withUnsafeReadableBytes { bytes in
            bytes.indices.contains { bytes[$0] == name.first && bytes[$0...].starts(with: name) }
        }
    }

    /// A ticket's transaction has no owner, so only its connection's address shows its client.
    private func isOfSameClient(_ effect: SQLTransactions.Effect) -> Bool {
        guard effect.owners.isEmpty else { return effect.owners.contains(where: clients.contains) }
        return body == nil && address != nil && effect.address == address
    }
}
