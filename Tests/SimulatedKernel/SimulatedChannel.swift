package import EventLoops
import Glibc
package import NIOCore
package import Platform

/// A channel of SwiftNIO over a simulated connection or listening port.
final class SimulatedChannel: Channel, ChannelCore, @unchecked Sendable {
    let allocator = ByteBufferAllocator()
    let parent: (any Channel)? = nil
    let isWritable = true
    let localAddress: SocketAddress?
    let remoteAddress: SocketAddress?
    private(set) var isActive = false
    private(set) lazy var pipeline = ChannelPipeline(channel: self)

    private let loop: SimulatedLoop
    private let closed: EventLoopPromise<Void>
    private var isClosed = false
    fileprivate var endpoint: Endpoint?
    private var unflushed: [UInt8] = []
    private var promises: [EventLoopPromise<Void>] = []

    fileprivate init(on loop: SimulatedLoop, port: Int, _ endpoint: Endpoint?) {
        self.loop = loop
        self.endpoint = endpoint
        self.closed = loop.makePromise()
        self.localAddress = try? SocketAddress(ipAddress: loop.process.machine.host, port: port)
        self.remoteAddress = endpoint?.peer.flatMap {
            try? SocketAddress(ipAddress: $0.process.machine.host, port: port)
        }
        loop.channels.append(self)
    }

    var eventLoop: any EventLoop { self.loop }
    var closeFuture: EventLoopFuture<Void> { self.closed.futureResult }

    // swift-format-ignore: NoLeadingUnderscores
    var _channelCore: any ChannelCore { self }

    /// Adds the handlers and starts to read.
    fileprivate func open(_ options: TCPOptions, _ prepare: TCPOptions.Preparation) -> EventLoopFuture<any Channel> {
        self.endpoint?.apply(options)
        let prepared = prepare(self)
        prepared.whenFailure { _ in self.close(promise: nil) }
        return prepared.map {
            guard !self.isClosed else { return self }
            self.isActive = true
            self.endpoint?.onInput = { self.loop.post(self.readInput) }
            self.loop.post(self.readInput)
            self.pipeline.syncOperations.fireChannelRegistered()
            self.pipeline.syncOperations.fireChannelActive()
            return self
        }
    }

    private func readInput() {
        guard self.isActive, let endpoint else { return }
        let ending = endpoint.ending
        if !endpoint.received.isEmpty {
            let buffer = ByteBuffer(bytes: exchange(&endpoint.received, with: []))
            self.pipeline.syncOperations.fireChannelRead(NIOAny(buffer))
            if self.isActive { self.pipeline.syncOperations.fireChannelReadComplete() }
        }
        guard self.isActive, let ending else { return }
        if ending != 0 { self.pipeline.syncOperations.fireErrorCaught(IOError(errnoCode: ending, reason: "read")) }
        self.close0(error: ChannelError.eof, mode: .all, promise: nil)
    }

    func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard !self.isClosed else { return promise?.fail(ChannelError.ioOnClosedChannel) ?? () }
        unsafe self.unwrapData(data, as: ByteBuffer.self).withUnsafeReadableBytes { unsafe self.unflushed += $0 }
        if let promise { self.promises.append(promise) }
    }

    func flush0() {
        let bytes = exchange(&self.unflushed, with: [])
        let result = Result<Void, any Error> { if !bytes.isEmpty { try self.endpoint?.write(bytes) } }
        for promise in exchange(&self.promises, with: []) { promise.completeWith(result) }
    }

    func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard !self.isClosed else { return promise?.fail(ChannelError.alreadyClosed) ?? () }
        self.isClosed = true
        let wasActive = exchange(&self.isActive, with: false)
        self.endpoint?.onInput = nil
        self.endpoint?.close()
        for promise in exchange(&self.promises, with: []) { promise.fail(error) }
        promise?.succeed()
        if wasActive { self.pipeline.syncOperations.fireChannelInactive() }
        self.loop.post {
            self.removeHandlers(pipeline: self.pipeline)
            self.closed.succeed()
            self.loop.channels.removeAll { $0 === self }
        }
    }

    func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) -> EventLoopFuture<Void> {
        self.loop.makeSucceededVoidFuture()
    }

    func getOption<Option: ChannelOption>(_ option: Option) -> EventLoopFuture<Option.Value> {
        self.loop.makeFailedFuture(ChannelError.operationUnsupported)
    }

    func localAddress0() throws -> SocketAddress {
        guard let localAddress else { throw ChannelError.unknownLocalAddress }
        return localAddress
    }

    func remoteAddress0() throws -> SocketAddress {
        guard let remoteAddress else { throw ChannelError.operationUnsupported }
        return remoteAddress
    }

    func register0(promise: EventLoopPromise<Void>?) { promise?.succeed() }
    func bind0(to: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.fail(ChannelError.operationUnsupported) }
    func connect0(to: SocketAddress, promise: EventLoopPromise<Void>?) {
        promise?.fail(ChannelError.operationUnsupported)
    }
    func triggerUserOutboundEvent0(_ event: Any, promise: EventLoopPromise<Void>?) { promise?.succeed() }
    func read0() {}
    func channelRead0(_ data: NIOAny) {}
    func errorCaught0(error: any Error) {}
}

extension Kernel: SimulatedLoops {
    package var sharedLoop: any EventLoop {
        let loop = self.process.sharedLoop ?? SimulatedLoop(self.scheduler)
        self.process.sharedLoop = loop
        return loop
    }

    package func makeLoop() -> any EventLoop { SimulatedLoop(self.scheduler) }

    package func connect(
        to host: String,
        port: Int,
        _ options: TCPOptions,
        on loop: any EventLoop,
        prepare: @escaping TCPOptions.Preparation
    ) -> EventLoopFuture<any Channel> {
        guard let loop = loop as? SimulatedLoop else { preconditionFailure("the loop does not come from Loops") }
        let promise = loop.makePromise(of: (any Channel).self)
        // The callbacks of a killed process must not be released, because that would run its code.
        loop.process.cleanups.append { extendLifetime(promise) }
        let preparation = Retained(prepare, by: loop.process)
        self.network.connect(loop.process, to: host, port: port, seconds: options.connectSeconds) { endpoint, code in
            loop.post {
                guard let prepare = preparation.value.take(), let endpoint, !loop.isShutDown else {
                    endpoint?.close()
                    return promise.fail(IOError(errnoCode: code, reason: "connect"))
                }
                SimulatedChannel(on: loop, port: port, endpoint).open(options, prepare).cascade(to: promise)
            }
        }
        return promise.futureResult
    }

    package func listen(
        on host: String,
        port: Int,
        _ options: TCPOptions,
        loop: any EventLoop,
        prepare: @escaping TCPOptions.Preparation
    ) -> EventLoopFuture<any Channel> {
        guard let loop = loop as? SimulatedLoop else { preconditionFailure("the loop does not come from Loops") }
        let preparation = Retained(prepare, by: loop.process)
        let listener = Network.Listener(process: loop.process) { endpoint in
            loop.post {
                guard let prepare = preparation.value else { return endpoint.close() }
                _ = SimulatedChannel(on: loop, port: port, endpoint).open(options, prepare)
            }
        }
        guard let bound = self.network.listen(on: port, listener) else {
            return loop.makeFailedFuture(IOError(errnoCode: EADDRINUSE, reason: "bind"))
        }
        let channel = SimulatedChannel(on: loop, port: bound, nil)
        channel.closeFuture.whenComplete { _ in
            self.network.stopListening(on: bound, of: loop.process.machine)
            _ = preparation.value.take()
        }
        return loop.makeSucceededFuture(channel)
    }

    package func takeSocket(of channel: any Channel) -> (any SimulatedSocket)? {
        let endpoint = (channel as? SimulatedChannel)?.endpoint.take()
        endpoint?.onInput = nil
        return endpoint
    }
}

/// A value that only a thread of its own process can release.
private final class Retained<Value>: @unchecked Sendable {
    var value: Value?

    init(_ value: Value, by process: SimulatedProcess) {
        self.value = value
        process.cleanups.append { extendLifetime(self) }
    }
}
