import MarbleRaft

/// Applies the changes of catalog objects, with the tables, journals and positions that belong to them.
struct ObjectStateMachine: Sendable {
    let definitions: CatalogStateMachine
    let journals: JournalStateMachine

    private var catalog: SharedCatalog { definitions.catalog }

    func apply(
        _ change: ObjectChange, positionLimits: PositionLimits, isFollowed: Bool,
        at index: RaftIndex
    )
        throws(DatabaseError)
    {
        let plan: ObjectPlan = try ObjectPlan(change, in: catalog.current)
        let views: ViewTransition = try plan.transition(
            of: change, in: catalog.current, isFollowed: isFollowed)
        if let view = views.created {
            try catalog.positions.check(
                ViewTransition.positions(of: view, value: ""), within: positionLimits)
        }
        if let view = views.published {
            try ViewPublication(definitions: definitions, journals: journals, index: index).publish(
                view, isFollowed: isFollowed)
        }
        let dropped: [String] = plan.droppedTables + views.removed.flatMap(\.ownTables)
        for name in dropped where name != views.published?.name && catalog.hasTable(named: name) {
            let earlier: JournalStateMachine.Earlier = journals.earlier(
                than: .dropTable(name: name))
            try definitions.drop(name)
            journals.follow(.dropTable(name: name), at: index, since: earlier)
        }
        catalog.withLock { catalog in
            guard !views.isVoid else { return }
            for object in plan.removed + views.removed.map(\.object) {
                catalog.objects.remove(object)
            }
            if let object = plan.added { catalog.objects.add(object) }
            for view in views.removed {
                catalog.positions.apply(ViewTransition.positions(of: view, value: nil), at: index)
            }
            if let view = views.created {
                catalog.positions.apply(ViewTransition.positions(of: view, value: ""), at: index)
            }
        }
        for source in views.removed.flatMap(\.sources) { journals.endIfUnused(of: source.table) }
        if let table = views.journaled { journals.begin(of: table, at: index) }
        if !dropped.isEmpty || change.subject.kind == .materializedView {
            definitions.storage.distribution.noteCopies(in: catalog.current)
        }
    }

    /// Has all views built again, after the loss of shards has removed unknown rows.
    func invalidateViews(at index: RaftIndex) {
        catalog.withLock { catalog in
            for view in catalog.views.all {
                guard let progress = ViewProgress(of: view, in: catalog.positions) else { continue }
                var position: ViewProgress.Position = progress.position
                position.index = 0
                position.refreshCount &+= 1
                catalog.positions.apply([progress.advancing(to: position)], at: index)
            }
        }
    }
}
