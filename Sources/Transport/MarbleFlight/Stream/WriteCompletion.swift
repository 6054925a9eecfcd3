import NIOCore

/// What is notified when the socket has accepted a write, or when the write has failed.
///
/// Unlike a promise, the completion of a stream's messages needs no allocation.
enum WriteCompletion {
    case promise(EventLoopPromise<Void>)
    case messages(of: FlightStream, byteCount: Int)
    case several([WriteCompletion])

    init?(_ promise: EventLoopPromise<Void>?) {
        guard let promise else { return nil }
        self = .promise(promise)
    }

    func succeed() {
        complete(nil)
    }

    func fail(_ error: any Error) {
        complete(error)
    }

    /// - Parameter error: `nil` if the write has succeeded.
    private func complete(_ error: (any Error)?) {
        switch self {
        case .promise(let promise):
            if let error { promise.fail(error) } else { promise.succeed() }
        case .messages(let stream, let byteCount):
            stream.bytesWritten(byteCount)
        case .several(let all):
            for completion in all { completion.complete(error) }
        }
    }

    /// Returns a promise that completes this value.
    ///
    /// - Parameter written: Called first if the write succeeds.
    func makePromise(
        on eventLoop: any EventLoop, written: @escaping () -> Void
    ) -> EventLoopPromise<Void> {
        let promise = eventLoop.makePromise(of: Void.self)
        promise.futureResult.assumeIsolated().whenComplete { result in
            switch result {
            case .success:
                written()
                succeed()
            case .failure(let error): fail(error)
            }
        }
        return promise
    }
}
