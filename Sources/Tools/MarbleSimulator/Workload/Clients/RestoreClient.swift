internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Backs up a pinned snapshot, and restores it into a new database.
struct RestoreClient {
    let context: WorkloadContext
    let node: SimulatedCluster.Node
    let index: RaftIndex

    func restore() async {
        let sink = CollectingSink(node)
        let done: Void? = await context.read("a backup", on: node, reasons: { _ in [.pinNotFound] })
        { try await $0.history.backup(at: index, to: sink) }
        guard done != nil else { return }
        context.history.note("node \(node.id): back up and restore index \(index)")
        do { try restore(sink.messages) } catch {
            context.cluster.fail("the backup at index \(index) can't be restored: \(error)")
        }
    }

    private func restore(_ messages: [StreamMessage]) throws {
        let disk = VirtualFileSystem()
        let file: any File = try disk.open("/snapshot", .create)
        try messages.flatMap(\.body.readableBytesView).withUnsafeBytes { try file.write($0, at: 0) }
        let name = SnapshotStore.Name(index: index, term: try messages.first?.number("term") ?? 0)
        let database = Database(
            configuration: DatabaseConfiguration(), fileSystem: disk, directory: "/tables",
            hasThreads: false)
        defer { database.close() }
        for missing in try database.missingFiles(for: SnapshotFileSource(file: file, name: name)) {
            // The only nodes with the file may have failed since, or the pin may have been released.
            guard let bytes = contents(of: missing) else {
                return context.history.count("backups without a file")
            }
            try database.receive(bytes, of: missing, at: database.receivedByteCount(of: missing))
            try database.finishReceiving(missing)
        }
        try database.restore(from: SnapshotFileSource(file: file, name: name), index: index)
        let state: DatabaseState = try database.reader.state(of: nil)
        context.history.observe(state, at: index...index, by: "the restored catalog")
        for table in state.outlines.map(\.name) where WorkloadPlan.tables.contains(table) {
            let scan: TableScan = try database.scan(ScanRequest(table: table))
            var rows: [ModelRow] = []
            while let batch = try scan.next() { rows += batch.modelRows }
            context.history.observe(rows, of: table, at: index, by: "restore", on: node.id)
        }
    }

    private func contents(of file: RaftStateFile) -> ByteBuffer? {
        context.cluster.nodes.lazy.compactMap {
            try? $0.process.engine?.node.database.readFile(
                file.name, at: 0, byteCountMax: Int(file.byteCount))
        }.first { $0.readableBytes == file.byteCount }
    }
}
