internal import MarbleConnector

/// Keeps a sink from delivering to a table or topic that a source loads back into the sink's input.
enum LoopGuard {
    /// A sink that has already delivered only warns. The status gets the destination, so that a later source can make the same check.
    static func check(
        _ writer: any SinkWriter, hold: SinkHold, in cluster: ConnectorClient,
        progress: ConnectorProgress
    ) async throws {
        guard let destination = try await writer.destinationID() else { return }
        let flow = ConnectorStatus.Outflow(destination: destination, hold: hold.id)
        if let inflow = try await ConnectorMap(in: cluster).source(returning: flow) {
            let message =
                "source \"\(inflow.source)\" loads this sink's destination into table \"\(inflow.table)\", from which the sink's rows come, so they would circulate in a loop; choose another destination, or retire that source with --remove"
            guard writer.checkpoint != nil else { throw ConnectorError(message) }
            progress.notice("warning: \(message)")
            progress.update { $0.error = message }
        }
        progress.update { $0.outflow = flow }
    }
}
