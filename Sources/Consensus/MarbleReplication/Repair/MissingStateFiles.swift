internal import Logging
internal import NIOConcurrencyHelpers

/// Fetches files of the state machine that are missing or damaged, from the nodes that have the same ones.
struct MissingStateFiles: Sendable {
    let download: any RepairPort
    /// Where the other members with a state are reached, in the order in which they are asked.
    let peers: [String]
    let stateMachine: any RaftFileStateMachine
    let logger: Logger
    let wasAnswered: NIOLockedValueBox<Bool> = NIOLockedValueBox(false)

    /// Whether every peer that the last `fetch` asked has supplied its file, or answered that it has no intact copy.
    var haveAllAnswered: Bool { wasAnswered.withLockedValue { $0 } }

    /// Asks each peer once, and returns the names of the files that none has supplied.
    func fetch(_ files: [RaftStateFile]) async throws -> Set<String> {
        // A peer that doesn't answer isn't waited for with each file.
        let outages = NIOLockedValueBox<[String: String]>([:])
        let lost = NIOLockedValueBox<[String: String]>([:])
        try await ParallelFiles.run(files, window: download.window) { file, _ in
            var reasons: [String] = peers.isEmpty ? ["this cluster has no other node"] : []
            for peer in peers {
                if let outage = outages.withLockedValue({ $0[peer] }) {
                    reasons.append(outage)
                    continue
                }
                do {
                    try await download.fetch(file, of: stateMachine, from: peer)
                    return logger.notice(
                        "fetched a missing or damaged file from another node",
                        metadata: ["file": "\(file.name)", "peer": "\(peer)"])
                } catch {
                    try Task.checkCancellation()
                    reasons.append("\(peer): \(download.message(of: error))")
                    if !download.isNotFound(error) {
                        outages.withLockedValue { $0[peer] = reasons.last }
                    }
                }
            }
            lost.withLockedValue { $0[file.name] = reasons.joined(separator: " / ") }
        }
        let isAnswered: Bool = outages.withLockedValue { $0.isEmpty }
        wasAnswered.withLockedValue { $0 = isAnswered }
        let reasons: [String: String] = lost.withLockedValue { $0 }
        if let (name, reason) = reasons.min(by: { $0.key < $1.key }) {
            logger.error(
                "a file is missing or damaged, and no other node can provide it",
                metadata: ["file": "\(name)", "reason": "\(reason)", "count": "\(reasons.count)"])
        }
        return Set(reasons.keys)
    }
}
