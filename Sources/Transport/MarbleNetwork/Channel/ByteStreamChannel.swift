import DequeModule
import NIOConcurrencyHelpers
package import NIOCore

/// A NIO channel over a connected ``ByteStream``. It behaves like a socket channel without half-closure.
///
/// A write succeeds when the stream has accepted it. The supported options are `autoRead`, `writeBufferWaterMark`,
/// `bufferedWritableBytes`, and `allowRemoteHalfClosure`, which has no effect because a stream ends in both directions.
package final class ByteStreamChannel: Channel, @unchecked Sendable {
    // Sendable: `flags` has a lock, `pipelineStorage` is set by the initializer, and the rest is used on the event loop only.

    private struct Flags {
        var isActive = false
        var isWritable = true
    }

    private struct Write {
        var bytes: ByteBuffer
        let promise: EventLoopPromise<Void>?
    }

    package let eventLoop: any EventLoop
    package let allocator: ByteBufferAllocator = ByteBufferAllocator()
    package let localAddress: SocketAddress?
    package let remoteAddress: SocketAddress?

    private let flags = NIOLockedValueBox(Flags())
    private let closePromise: EventLoopPromise<Void>
    private var pipelineStorage: ChannelPipeline!
    /// `nil` once the channel is closed.
    private var stream: (any ByteStream)?
    private var isStarted = false

    private var writes: Deque<Write> = []
    /// The number of leading ``writes`` that were flushed.
    private var flushedCount = 0
    private var bufferedByteCount = 0
    private var watermark = ChannelOptions.Types.WriteBufferWaterMark(low: 1 << 20, high: 4 << 20)
    private var isWriting = false

    private var readsAutomatically = true
    private var isReadRequested = false
    private var isStreamReading = true

    /// Creates an inactive channel. Call it on `eventLoop`, and then call ``activate(_:)``.
    package init(_ stream: any ByteStream, eventLoop: any EventLoop) {
        self.stream = stream
        self.eventLoop = eventLoop
        localAddress = stream.localAddress
        remoteAddress = stream.remoteAddress
        closePromise = eventLoop.makePromise()
        pipelineStorage = ChannelPipeline(channel: self)
    }

    /// Adds the handlers, makes the channel active, and starts the stream. Call it once, on the event loop.
    ///
    /// - Parameter initialize: Adds the handlers. It may close the channel.
    /// - Throws: The error of `initialize`, after closing the channel and the stream.
    package func activate(_ initialize: (any Channel) throws -> Void) throws {
        eventLoop.preconditionInEventLoop()
        do {
            try initialize(self)
        } catch {
            close0(error: error, mode: .all, promise: nil)
            throw error
        }
        guard stream != nil else { return }
        flags.withLockedValue { $0.isActive = true }
        pipeline.syncOperations.fireChannelRegistered()
        pipeline.syncOperations.fireChannelActive()
        if readsAutomatically { pipeline.read() }
        guard let stream else { return }
        isStarted = true
        stream.start(self)
        updateReading()
        writeFlushed()
    }

    package var pipeline: ChannelPipeline { pipelineStorage }
    package var closeFuture: EventLoopFuture<Void> { closePromise.futureResult }
    package var parent: (any Channel)? { nil }
    package var isActive: Bool { flags.withLockedValue { $0.isActive } }
    package var isWritable: Bool { flags.withLockedValue { $0.isWritable } }
    // swift-format-ignore: NoLeadingUnderscores
    package var _channelCore: any ChannelCore { self }

    private func writeFlushed() {
        // Promises and writability events call handlers, which may write, flush or close.
        guard isStarted, !isWriting else { return }
        isWriting = true
        while flushedCount > 0, let stream {
            var write = writes.removeFirst()
            let offeredByteCount = write.bytes.readableBytes
            if offeredByteCount > 0 { stream.write(&write.bytes) }
            guard self.stream != nil else {
                write.promise?.fail(ChannelError.ioOnClosedChannel)
                break
            }
            bufferedByteCount -= offeredByteCount - write.bytes.readableBytes
            guard write.bytes.readableBytes == 0 else {
                writes.prepend(write)
                break
            }
            flushedCount -= 1
            write.promise?.succeed()
        }
        isWriting = false
        stream?.flush()
        if bufferedByteCount < watermark.low { setWritable(true) }
    }

    private func setWritable(_ isWritable: Bool) {
        guard stream != nil, self.isWritable != isWritable else { return }
        flags.withLockedValue { $0.isWritable = isWritable }
        pipeline.syncOperations.fireChannelWritabilityChanged()
    }

    private func updateReading() {
        guard isStarted, isStreamReading != isReadRequested else { return }
        isStreamReading = isReadRequested
        stream?.setReading(isReadRequested)
    }

    /// Makes the channel inactive, after the stream was closed or has ended.
    private func finish(_ error: any Error, promise: EventLoopPromise<Void>?) {
        let wasActive = isActive
        flags.withLockedValue { $0.isActive = false }
        let unsent = writes
        (writes, flushedCount, bufferedByteCount) = ([], 0, 0)
        for write in unsent { write.promise?.fail(error) }
        promise?.succeed()
        if wasActive {
            pipeline.syncOperations.fireChannelInactive()
            pipeline.syncOperations.fireChannelUnregistered()
        }
        // Handlers may still be on the call stack.
        eventLoop.execute {
            self.removeHandlers(pipeline: self.pipeline)
            self.closePromise.succeed()
        }
    }
}

// MARK: - Options

extension ByteStreamChannel: NIOSynchronousChannelOptions {
    package var syncOptions: (any NIOSynchronousChannelOptions)? { self }

    package func setOption<Option: ChannelOption>(
        _ option: Option, value: Option.Value
    ) -> EventLoopFuture<Void> {
        eventLoop.submit { try self.syncOptions?.setOption(option, value: value) }
    }

    package func getOption<Option: ChannelOption>(
        _ option: Option
    ) -> EventLoopFuture<Option.Value> {
        eventLoop.submit { try self.getOption(option) as Option.Value }
    }

    package func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) throws {
        switch (option, value) {
        case (is ChannelOptions.Types.AutoReadOption, let isOn as Bool):
            readsAutomatically = isOn
            if isOn {
                if isActive { pipeline.read() }
            } else {
                isReadRequested = false
                updateReading()
            }
        case (_, let watermark as ChannelOptions.Types.WriteBufferWaterMark):
            self.watermark = watermark
        case (is ChannelOptions.Types.AllowRemoteHalfClosureOption, _):
            break
        default:
            throw ChannelError.operationUnsupported
        }
    }

    package func getOption<Option: ChannelOption>(_ option: Option) throws -> Option.Value {
        let value: Option.Value? =
            switch option {
            case is ChannelOptions.Types.BufferedWritableBytesOption:
                bufferedByteCount as? Option.Value
            case is ChannelOptions.Types.AutoReadOption: readsAutomatically as? Option.Value
            case is ChannelOptions.Types.WriteBufferWaterMarkOption: watermark as? Option.Value
            case is ChannelOptions.Types.AllowRemoteHalfClosureOption: false as? Option.Value
            default: nil
            }
        guard let value else { throw ChannelError.operationUnsupported }
        return value
    }
}

// MARK: - Operations from the pipeline

extension ByteStreamChannel: ChannelCore {
    package func localAddress0() throws -> SocketAddress {
        guard let localAddress else { throw ChannelError.unknownLocalAddress }
        return localAddress
    }

    package func remoteAddress0() throws -> SocketAddress {
        guard let remoteAddress else { throw ChannelError.operationUnsupported }
        return remoteAddress
    }

    package func register0(promise: EventLoopPromise<Void>?) { promise?.succeed() }

    package func bind0(to address: SocketAddress, promise: EventLoopPromise<Void>?) {
        promise?.fail(ChannelError.operationUnsupported)
    }

    package func connect0(to address: SocketAddress, promise: EventLoopPromise<Void>?) {
        promise?.fail(ChannelError.operationUnsupported)
    }

    package func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard stream != nil else {
            promise?.fail(ChannelError.ioOnClosedChannel)
            return
        }
        guard case .byteBuffer(let bytes)? = tryUnwrapData(data, as: IOData.self) else {
            promise?.fail(ChannelError.operationUnsupported)
            return
        }
        writes.append(Write(bytes: bytes, promise: promise))
        bufferedByteCount += bytes.readableBytes
        if bufferedByteCount > watermark.high { setWritable(false) }
    }

    package func flush0() {
        flushedCount = writes.count
        writeFlushed()
    }

    package func read0() {
        isReadRequested = true
        updateReading()
    }

    package func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard mode == .all else {
            promise?.fail(ChannelError.operationUnsupported)
            return
        }
        guard let stream = stream.take() else {
            promise?.fail(ChannelError.alreadyClosed)
            return
        }
        stream.close()
        finish(error, promise: promise)
    }

    package func triggerUserOutboundEvent0(_ event: Any, promise: EventLoopPromise<Void>?) {
        promise?.fail(ChannelError.operationUnsupported)
    }

    package func channelRead0(_ data: NIOAny) {}

    package func errorCaught0(error: any Error) {}
}

// MARK: - Events from the stream

extension ByteStreamChannel: ByteStreamDelegate {
    package func streamReceived(_ bytes: ByteBuffer) {
        guard stream != nil else { return }
        pipeline.syncOperations.fireChannelRead(NIOAny(bytes))
    }

    package func streamReadComplete() {
        guard stream != nil else { return }
        isReadRequested = false
        pipeline.syncOperations.fireChannelReadComplete()
        if readsAutomatically, stream != nil { pipeline.read() }
        updateReading()
    }

    package func streamIsWritable() {
        writeFlushed()
    }

    package func streamEnded(_ error: (any Error)?) {
        guard stream.take() != nil else { return }
        if let error { pipeline.syncOperations.fireErrorCaught(error) }
        finish(error ?? ChannelError.eof, promise: nil)
    }
}
