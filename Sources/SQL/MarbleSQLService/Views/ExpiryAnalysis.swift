internal import MarbleArrow
package import MarbleDB
internal import MarbleSQLProcess
internal import MarbleViews

/// Derives from the plans of a chain of views how the expiry of a table affects the last one.
package enum ExpiryAnalysis {
    /// Nil unless the view is a rollup whose source passes on expiry. It decodes plans only if the changes may include an expiry.
    static func upstreamExpiry(in refresh: ViewRefresh, of database: Database) -> UpstreamExpiry? {
        let catalog = database.catalog
        guard let horizon = refresh.expiryHorizon,
            let source = catalog.views.sourceViews(of: refresh.view).first
        else { return nil }
        let isScattered = (try? catalog.outline(of: source.table))?.scattersIdenticalRows == true
        let addsRows = database.tablesWithUnseenExpiry(for: refresh.view).contains {
            let exposure = exposure(of: source, to: $0, in: catalog)
            // To remove some of several identical rows, such a view removes all, and writes the others again.
            return exposure.addsRows || isScattered && exposure.twins == .ofAnyWrite
        }
        return UpstreamExpiry(horizon: horizon.microseconds, addsRows: addsRows)
    }

    package static func exposure(
        of view: MaterializedView, to table: String, in catalog: SharedCatalog
    )
        -> ExpiryExposure
    {
        var exposure = ExpiryExposure()
        guard let column = (try? catalog.outline(of: table))?.options.retention?.column else {
            return exposure
        }
        (exposure.combinesRows, exposure.addsRows) = (false, false)
        // These are the copies of the retention column, in each table and view that the expiry reaches.
        var copies = [table: [column]]
        for own in catalog.views.withUpstream([view])
        where own.freeze == nil && own.sources.contains(where: { copies[$0.table] != nil }) {
            let plan = (try? ViewProgram(own))?.plan
            if plan?.combinesRows != false { exposure.combinesRows = true }
            if plan?.addsRows(ifShrinking: Set(copies.keys)) != false { exposure.addsRows = true }
            let positions = plan.flatMap { CopiedColumns.positions(in: $0, sources: copies) } ?? []
            let fields = (try? catalog.outline(of: own.table))?.schema.fields ?? []
            copies[own.table] = fields.indices.filter(positions.contains).map { fields[$0].name }
        }
        if ViewKeys.key(of: view, in: catalog) != nil {
            exposure.twins = .never
        } else if copies[view.table]?.isEmpty == false {
            exposure.twins = .ofDueRows
        }
        return exposure
    }
}
