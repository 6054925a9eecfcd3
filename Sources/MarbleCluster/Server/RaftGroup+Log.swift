internal import Logging
internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Writing to the log: by its thread, or on the loop where that takes less time.
extension RaftGroup {
    func write(_ write: RaftLogWrite) {
        guard promptWrite == nil, logWriter.isPrompt(write) else {
            submitPromptWrite()
            logWriter.submit(.write(groupID, write, self))
            return
        }
        promptWrite = write
        // What this turn has for peers is sent by tasks that are about to be scheduled. The write
        // comes behind them, so that the peers work while this node waits for its disk.
        eventLoop.execute { self.eventLoop.execute { self.writePromptly() } }
    }

    private func writePromptly() {
        guard let write = promptWrite else { return }
        promptWrite = nil
        logWriter.writePromptly(groupID, write, self)
    }

    func read(_ read: RaftLogRead) {
        submitPromptWrite()
        logWriter.submit(.read(groupID, read, self))
    }

    func setReserveReleased(_ isReleased: Bool) {
        if isReleased { logLogger.notice("releasing the disk reserve to reclaim space") }
        logWriter.submit(.releaseReserve(isReleased))
    }

    /// Hands the write that waits to the log's thread, so that it comes before later jobs.
    private func submitPromptWrite() {
        guard let write = promptWrite else { return }
        promptWrite = nil
        logWriter.submit(.write(groupID, write, self))
    }
}

extension RaftGroup: LogWriterClient {
    func logPersisted(sequence: UInt64, through lastIndex: RaftIndex) {
        eventLoop.execute {
            guard let driver = self.driver, !self.isStopped else { return }
            driver.logPersisted(sequence: sequence, through: lastIndex, now: Self.now())
            self.flush()
        }
    }

    func logRead(_ read: RaftLogRead, _ result: Result<[RaftEntry], RaftError>) {
        var failure: RaftError?
        if case .failure(let error) = result {
            failure = error
            logLogger.error(
                "the log can't be read; retrying",
                metadata: ["first": "\(read.first)", "last": "\(read.last)", "error": "\(error)"])
        }
        if case .apply = read.purpose {
            published.withLockedValue { [failure] in $0.readFailure = failure }
        }
        eventLoop.execute {
            guard let driver = self.driver, !self.isStopped else { return }
            driver.logRead(read, entries: try? result.get(), now: Self.now())
            self.flush()
        }
    }

    func logSpaceChanged(isLow: Bool) {
        eventLoop.execute {
            guard let driver = self.driver, !self.isStopped else { return }
            let storage = driver.configuration.storageName
            if isLow {
                self.logLogger.error(
                    "the disk of \(storage) is full; this node avoids leadership while another node can lead"
                )
            } else {
                self.logLogger.notice("the disk of \(storage) has space again")
            }
            driver.logSpaceChanged(isLow: isLow, now: Self.now())
            self.published.withLockedValue { $0.isSpaceLow = isLow }
            self.flush()
        }
    }

    func logFailed(_ error: RaftError) {
        let error = error.advising(hasPeers: link?.hasPeers ?? true)
        logLogger.critical(
            "this node's storage failed; the node no longer participates in its Raft groups",
            metadata: ["error": "\(error)"])
        eventLoop.execute {
            self.published.withLockedValue { $0.failure = error }
            self.stop()
            self.link?.groupFailed(error)
        }
    }
}
