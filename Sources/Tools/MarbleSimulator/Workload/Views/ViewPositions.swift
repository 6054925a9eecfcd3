internal import MarbleDB
internal import MarbleRaft

/// Checks that each refresh of a materialized view continues from the one before.
struct ViewPositions {
    private var latest: [String: ViewProgress] = [:]
    /// The IDs of the views that have shared a commit, and of those whose group has since committed without them.
    private var grouped: Set<String> = []
    private var absent: Set<String> = []

    /// Returns the violation, if there is one.
    mutating func check(_ catalog: SharedCatalog, count: (String) -> Void) -> String? {
        for view in catalog.views.all {
            if view.isPaused == true, let entry = catalog.progress(of: view)?.positionEntry,
                entry > view.revision ?? 0, catalog.progress(of: view)?.position.index != 0
            {
                return "entry \(entry) refreshes view \(view.id), which is paused"
            }
            let known: ViewProgress? = latest[view.id]
            guard catalog.lastProgressEntry(of: view) ?? 0 > known?.lastEntry ?? 0,
                let progress = catalog.progress(of: view)
            else { continue }
            latest[view.id] = progress
            guard let known, known.positionEntry != progress.positionEntry else { continue }
            let (old, new): (ViewProgress.Position, ViewProgress.Position) = (
                known.position, progress.position
            )
            // The adoption of shards resets the index to 0.
            if new.refreshCount <= old.refreshCount || new.index != 0 && new.index < old.index {
                return "entry \(progress.positionEntry) moves view \(view.id) from \(old) to \(new)"
            }
            // A replacement that takes over a table has the older rows of its predecessor at first.
            if new.baseIndex != 0, new.staleMicroseconds == nil, new.baseIndex < old.baseIndex {
                return
                    "entry \(progress.positionEntry) moves view \(view.id) back to base index \(new.baseIndex)"
            }
            // A view no longer has a time once an upstream view that read the clock has been replaced.
            let time: Int64 = new.clockMicroseconds ?? (view.readsClock ? .min : .max)
            if time < old.clockMicroseconds ?? .min {
                return "entry \(progress.positionEntry) moves view \(view.id) back in time"
            }
            if new.index > 0 { noteSiblings(of: view, at: progress, in: catalog, count: count) }
        }
        return nil
    }

    private mutating func noteSiblings(
        of view: MaterializedView, at progress: ViewProgress, in catalog: SharedCatalog,
        count: (String) -> Void
    ) {
        if progress.position.sourceIndexes?.values.contains(where: { $0 < progress.positionEntry })
            == true
        {
            count("views committed after their sources")
        }
        for sibling in catalog.views.readers(of: view.sources[0].table)
        where sibling.id != view.id && sibling.interval == view.interval {
            guard let other = catalog.progress(of: sibling) else { continue }
            if other.positionEntry == progress.positionEntry {
                grouped.insert(sibling.id)
                if absent.remove(sibling.id) != nil { count("views that rejoined their group") }
            } else if other.report != nil, grouped.remove(sibling.id) != nil {
                absent.insert(sibling.id)
                count("views that left their group")
            }
        }
    }
}
