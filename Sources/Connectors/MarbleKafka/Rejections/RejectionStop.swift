internal import MarbleConnector
internal import MarbleEnvironment

/// Ends a source with `--stop-on-rejections` before the rejected messages.
struct RejectionStop: Error {
    let reason: String?
    let position: StoredPosition
    let checkpoint: KafkaCheckpoint

    /// Withdraws the rejections that arrived too slowly to be held, so that the next start reads them again.
    func finish(_ tables: TargetTables, _ consumer: KafkaConsumer, _ progress: ConnectorProgress)
        async throws -> Never
    {
        var (position, checkpoint) = (position, checkpoint)
        if checkpoint.provisional != nil,
            let topic = try await blocking({ try TopicState(consumer) }),
            case let places = checkpoint.withdrawRejections(retainedFrom: topic.starts),
            !places.isEmpty
        {
            try await tables.createErrorTable()
            let commit = SourceCommit(tables.target)
            commit.set(&position, to: try PositionJSON.text(of: checkpoint))
            try await commit.flush()
            try await tables.errors.delete(places)
            try await commit.finish()
        }
        var message =
            RejectionWindow.summary(reason: reason)
            + "; the source has stopped before them, so repair the cause and start it again, or omit --stop-on-rejections"
        if checkpoint.rejections?.hasRejections == true {
            message +=
                "; earlier ones are in table \"\(tables.options.errorTable)\", and need marble ingest kafka --replay"
        }
        progress.update {
            $0.position = checkpoint.summary
            $0.problems = [
                ConnectorStatus.Problem(.rejecting, table: tables.options.table, message)
            ]
        }
        throw ConnectorError(message)
    }
}
