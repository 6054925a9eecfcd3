internal import Dispatch
internal import MarbleEnvironment
internal import NIOConcurrencyHelpers

/// The memory and the disk of this node, as last measured. A health check must not wait for a disk.
final class ResourceUsage: Sendable {
    private struct State {
        var isMeasuring: Bool = false
        var memoryByteCount: UInt64?
        var disk: (byteCount: UInt64, freeByteCount: UInt64)?
    }

    static let interval: Duration = .seconds(5)

    private let dataDirectory: String
    private let state: NIOLockedValueBox<State> = NIOLockedValueBox(State())

    init(dataDirectory: String) { self.dataDirectory = dataDirectory }

    /// Starts a measurement, unless one is still running.
    func measure() {
        guard !state.withLockedValue({ exchange(&$0.isMeasuring, with: true) }) else { return }
        DispatchQueue.global().async { [self] in
            let next = State(
                memoryByteCount: ProcessMemory.residentByteCount,
                disk: try? DiskUse.disk(of: dataDirectory))
            state.withLockedValue { $0 = next }
        }
    }

    func add(to symptoms: inout HealthReport.Symptoms) {
        let own = state.withLockedValue { $0 }
        symptoms.usage = (own.memoryByteCount, own.disk?.freeByteCount, own.disk?.byteCount)
    }
}
