internal import MarbleConnector

/// Adds the stream's changes to a commit, and attributes a lasting error to its table.
struct BatchWriter {
    let commit: SourceCommit
    let updates: ExpiredUpdates
    /// Whether each table's changes are sent separately. That is slower, but shows which table the cluster refuses.
    let isolatesTables: Bool

    func write(_ oid: UInt32, _ target: TargetTable, _ net: TableChanges.Net) async throws {
        do {
            try await ChangeWriter(table: target, commit: commit).write(
                updates.filter(net, of: target, in: commit))
            if isolatesTables { try await commit.flush() }
        } catch let error where !(error is TableChanges.Mismatch) {
            try Task.checkCancellation()
            let failure = ConnectorError(classifying: error)
            guard !failure.isTransient, isolatesTables || error is ConnectorError else {
                throw error
            }
            throw ChangeStream.Mismatch(oid: oid, cause: failure.description)
        }
    }
}
