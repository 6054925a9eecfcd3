internal import Dispatch
internal import MarbleFlight
internal import Synchronization

/// A call to the node that starts at once, and for whose result DuckDB's threads can wait.
final class BlockingCall<Value: Sendable>: Sendable {
    private let result = Mutex<Result<Value, FlightError>?>(nil)
    private let task = Mutex<Task<Void, Never>?>(nil)
    private let isDone: DispatchSemaphore = DispatchSemaphore(value: 0)

    init(_ call: @escaping @Sendable () async throws(FlightError) -> Value) {
        let started: Task<Void, Never> = Task { [self] in
            do throws(FlightError) { end(.success(try await call())) } catch {
                end(.failure(error))
            }
        }
        task.withLock { $0 = started }
    }

    private func end(_ outcome: Result<Value, FlightError>) {
        result.withLock { $0 = $0 ?? outcome }
        isDone.signal()
    }

    var failure: FlightError? {
        if case .failure(let error) = result.withLock({ $0 }) { error } else { nil }
    }

    func wait() throws(FlightError) -> Value {
        while true {
            if let outcome = result.withLock({ $0 }) {
                // For the next thread that waits.
                isDone.signal()
                return try outcome.get()
            }
            isDone.wait()
        }
    }

    func cancel() {
        task.withLock { $0 }?.cancel()
        end(.failure(FlightError(.cancelled, "the statement was cancelled")))
    }
}
