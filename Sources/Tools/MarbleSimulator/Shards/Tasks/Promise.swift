internal import MarbleEngine

/// A result that one simulated task waits for. The first result counts, and the task's cancellation is one.
final class Promise<Value: Sendable>: @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    private var result: Result<Value, any Error>?
    private var waiter: UnsafeContinuation<Value, any Error>?

    func succeed(_ value: Value) { complete(.success(value)) }

    func fail(_ error: any Error) { complete(.failure(error)) }

    var value: Value {
        get async throws {
            try await withTaskCancellationHandler {
                try await withUnsafeThrowingContinuation { continuation in
                    waiter = continuation
                    if let result { waiter.take()?.resume(with: result) }
                }
            } onCancel: {
                fail(CancellationError())
            }
        }
    }

    private func complete(_ first: Result<Value, any Error>) {
        guard result == nil else { return }
        result = first
        waiter.take()?.resume(with: first)
    }
}

extension Result where Failure == EngineError {
    /// The result of a request, as its client receives it.
    init(answering body: () async throws -> Success) async {
        do { self = .success(try await body()) } catch {
            self = .failure(EngineError(answering: error))
        }
    }
}
