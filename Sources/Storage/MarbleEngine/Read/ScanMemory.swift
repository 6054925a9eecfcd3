internal import MarbleDB

/// Keeps a scan within the allowance of its read.
struct ScanMemory {
    private let scan: ScanRouter.Scan
    private let allowance: (any ReadAllowance)?
    private var copiedByteCount: Int = 0
    private var chunkByteCount: Int = 0
    /// Whether the caller must call `wait` before the first batch.
    private(set) var mustWait: Bool = false

    /// Smaller batches are copies, and larger ones may be views of a chunk.
    private static let viewByteCountMin: Int = 256 << 10
    private static let waitingByteCountMax: Int = 128 << 10
    /// A stream's window, its unread messages, and the one that is arriving.
    private static let remoteByteCountMax: Int = 9 << 20

    /// Chooses the size of the batches. The scan must not have returned any.
    init(_ scan: ScanRouter.Scan, _ allowance: (any ReadAllowance)?) {
        self.scan = scan
        self.allowance = allowance
        guard let allowance, case .local(let local) = scan else { return }
        let sizes = local.initialByteCounts
        var planned = allowance.plan(batchByteCount: sizes.batch)
        if planned >= Self.viewByteCountMin {
            chunkByteCount = local.chunkByteCountMax
            if !allowance.tryHold(batchByteCount: planned, besides: sizes.copied + chunkByteCount) {
                chunkByteCount = 0
                planned = allowance.plan(batchByteCount: sizes.batch)
            }
        }
        if planned < sizes.batch { local.limitBatches(toByteCount: planned) }
        copiedByteCount = sizes.copied
        mustWait = !allowance.tryHold(
            batchByteCount: planned, besides: copiedByteCount + chunkByteCount)
    }

    /// A scan that has copied rows can't wait, because nothing would cover them meanwhile.
    func wait() async throws {
        guard let allowance else { return }
        guard copiedByteCount <= Self.waitingByteCountMax else { throw allowance.refusal() }
        try await allowance.wait()
    }

    /// Reserves what the scan holds now. Call it before sending a batch.
    func update() throws {
        switch scan {
        case .local(let scan):
            try allowance?.hold(besides: copiedByteCount + max(chunkByteCount, scan.heldByteCount))
        case .sharded(let scan): try allowance?.hold(besides: scan.heldByteCount)
        }
    }

    /// Estimates what another node's answer buffers here, from what it has delivered. An answer with few bytes is a short one.
    static func byteCount(ofRemoteAfter receivedByteCount: Int) -> Int {
        min(8 * receivedByteCount, remoteByteCountMax)
    }
}
