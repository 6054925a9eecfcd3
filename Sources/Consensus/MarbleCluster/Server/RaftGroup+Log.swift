internal import Logging
internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

extension RaftGroup: LogWriterClient {
    func logPersisted(sequence: UInt64, through lastIndex: RaftIndex) {
        eventLoop.execute {
            guard let driver = self.driver, !self.isStopped else { return }
            driver.logPersisted(sequence: sequence, through: lastIndex, now: Self.now())
            self.takeTurn()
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
            if isLow, !self.isShard {
                self.logLogger.error(
                    "the disk of \(storage) is full; this node avoids leadership while another node can lead"
                )
            } else if !self.isShard {
                self.logLogger.notice("the disk of \(storage) has space again")
            }
            driver.logSpaceChanged(isLow: isLow, now: Self.now())
            self.published.withLockedValue { $0.isSpaceLow = isLow }
            self.flush()
        }
    }

    func logFailed(_ error: RaftError) {
        if isShard {
            return eventLoop.execute {
                self.stop()
                self.link?.groupFailed(error)
            }
        }
        let error = error.advising(hasPeers: link?.hasPeers ?? true)
        logLogger.critical(
            error.isRepairedByRestart
                ? "this node's data needs a repair; the node leaves its Raft groups until it restarts"
                : "this node's storage failed; the node no longer participates in its Raft groups",
            metadata: ["error": "\(error)"])
        eventLoop.execute {
            self.published.withLockedValue { $0.failure = error }
            self.stop()
            self.link?.groupFailed(error)
        }
    }
}
