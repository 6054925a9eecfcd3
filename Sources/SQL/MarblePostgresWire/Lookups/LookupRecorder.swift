internal import MarbleSQLService

/// Collects the lookups that a session has run, and forgets them when a request may change their meaning.
struct LookupRecorder {
    private(set) var known: PreparedLookups?
    private var basis: DescriptionBasis?
    private var lastBound: String = ""

    mutating func note(_ message: FrontendMessage) {
        switch message {
        case .bind(let bind): lastBound = bind.statement
        case .parse(let name, _, _), .close(.statement(let name)): known?.named[name] = nil
        case .query: known = nil
        default: break
        }
    }

    mutating func noteExecution(of portal: Portal, by client: ClientState) {
        guard known != nil || portal.lookup != nil else { return }
        // The queue has no timers.
        guard case .sql = portal.statement.kind, client.settings.statementTimeout == nil else {
            return known = nil
        }
        let current = client.renewSession().descriptionBasis(in: nil)
        if exchange(&basis, with: current) != current || known?.isPermitted() == false {
            known = nil
        }
        guard let plan = portal.lookup.take(), portal.statement.plan?.basis == current,
            client.statements[lastBound] === portal.statement
        else { return }
        known = known ?? PreparedLookups(isPermitted: client.connection.isIdentityCurrent)
        known?.named[lastBound] = PreparedLookup(plan, runBy: portal, style: client.settings.style)
    }
}
