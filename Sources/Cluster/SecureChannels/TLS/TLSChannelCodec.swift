internal import NIOCore

/// The event that a channel fires once, after the TLS handshake and before any plaintext.
struct TLSHandshakeCompleted: Sendable {}

/// A channel handler that encrypts and decrypts the bytes of a channel.
///
/// Writes wait until the handshake is complete. After an error the codec fires a ``TLSError`` and closes the channel.
final class TLSChannelCodec: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum State { case idle, handshaking, open, detached, closing }

    /// The timeout for writing any remaining data when the channel is closed.
    static let closeTimeout = TimeAmount.seconds(5)

    private let connection: TLSConnection
    private let checksServerName: Bool

    /// The IP address that the certificate must name, which differs from the peer's in a tunnel through a proxy.
    var serverAddress: String?

    /// Whether the codec leaves the connection to a ``TLSSocket`` as soon as the handshake is complete.
    var stopsAfterHandshake = false
    private var state = State.idle
    private var isInputClosed = false
    private var isOutputClosed = false

    /// The writes that have not been encrypted yet.
    ///
    /// The writer is responsible for backpressure, as on a channel without TLS.
    private var pending: [(plaintext: ByteBuffer, promise: EventLoopPromise<Void>?)] = []
    private var isFlushRequested = false

    /// The buffer for decrypted data.
    ///
    /// Each read reuses it unless a downstream handler still holds a reference.
    private var decrypted = ByteBuffer()

    init(_ connection: TLSConnection, checksServerName: Bool = false) {
        self.connection = connection
        self.checksServerName = checksServerName
    }

    // MARK: Inbound

    func handlerAdded(context: ChannelHandlerContext) { if context.channel.isActive { self.start(context) } }

    func channelActive(context: ChannelHandlerContext) {
        context.fireChannelActive()
        self.start(context)
    }

    private func start(_ context: ChannelHandlerContext) {
        guard self.state == .idle else { return }
        self.state = .handshaking
        self.process(context)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.state != .closing, self.state != .detached, !self.isInputClosed else { return }
        if self.state == .idle { self.state = .handshaking }
        self.connection.receive(self.unwrapInboundIn(data))
        self.process(context)
    }

    /// Advances the handshake and decrypts the received data.
    ///
    /// All ciphertext is consumed before other handlers are called, because they may write to or close the channel.
    private func process(_ context: ChannelHandlerContext) {
        let wasHandshaking = self.state == .handshaking
        var plaintext = ByteBuffer()
        var hasEnded = false
        var failure: TLSError?
        do throws(TLSError) {
            if wasHandshaking, try self.connection.handshake() {
                try self.checkServerName(context)
                self.state = self.stopsAfterHandshake ? .detached : .open
            }
            // Unread ciphertext and the last handshake message stay in the connection.
            if self.state == .detached { return context.fireUserInboundEventTriggered(TLSHandshakeCompleted()) }
            if self.state == .open {
                defer { plaintext = self.decrypted }
                hasEnded = try self.connection.decrypt(into: &self.decrypted)
            }
        } catch {
            failure = error
        }
        let isOpen = self.state == .open
        // OpenSSL must not be used after an error.
        if failure != nil { self.state = .closing }
        if let output = self.connection.takeOutput() {
            context.writeAndFlush(self.wrapOutboundOut(output), promise: nil)
        }
        if wasHandshaking, isOpen {
            context.fireUserInboundEventTriggered(TLSHandshakeCompleted())
            // If a handler rejected the peer and closed the channel, no data from that peer may be delivered.
            if self.state == .closing { plaintext = ByteBuffer() }
            if self.isFlushRequested { self.flush(context: context) }
        }
        if plaintext.readableBytes > 0 { context.fireChannelRead(self.wrapInboundOut(plaintext)) }
        if let failure { return self.fail(failure, context) }
        if hasEnded { self.endInput(context) }
    }

    private func checkServerName(_ context: ChannelHandlerContext) throws(TLSError) {
        let address = self.serverAddress ?? context.remoteAddress?.ipAddress
        guard self.checksServerName, !self.connection.peerMatches(address: address) else { return }
        throw TLSError(kind: .wrongHost, description: "its certificate was issued for another host name or address")
    }

    private func endInput(_ context: ChannelHandlerContext) {
        self.isInputClosed = true
        guard (try? context.channel.syncOptions?.getOption(.allowRemoteHalfClosure)) == true else {
            return self.close(context: context, mode: .all, promise: nil)
        }
        context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .inputClosed? = event as? ChannelEvent, exchange(&self.isInputClosed, with: true) { return }
        context.fireUserInboundEventTriggered(event)
    }

    func channelInactive(context: ChannelHandlerContext) {
        let state = exchange(&self.state, with: .closing)
        self.failPending(ChannelError.ioOnClosedChannel)
        if state == .handshaking {
            let text = "the peer closed the connection during the TLS handshake"
            context.fireErrorCaught(TLSError(kind: .other, description: text))
        } else if state == .open, !self.isInputClosed {
            context.fireErrorCaught(TLSError(kind: .truncated, description: "the connection ended unexpectedly"))
        }
        context.fireChannelInactive()
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.failPending(ChannelError.ioOnClosedChannel) }

    // MARK: Outbound

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard self.state != .closing, !self.isOutputClosed else {
            promise?.fail(ChannelError.ioOnClosedChannel)
            return
        }
        self.pending.append((self.unwrapOutboundIn(data), promise))
    }

    func flush(context: ChannelHandlerContext) {
        self.isFlushRequested = self.state != .open
        guard self.state == .open else { return }
        let writes = exchange(&self.pending, with: [])
        for (index, write) in writes.enumerated() {
            do throws(TLSError) { try self.connection.encrypt(write.plaintext) } catch {
                self.pending += writes[index...]
                return self.fail(error, context)
            }
        }
        // The TLS records of all writes go into one buffer, because writing to the channel can re-enter this codec.
        let promises = writes.compactMap(\.promise)
        for promise in promises.dropFirst() { promises[0].futureResult.cascade(to: promise) }
        context.writeAndFlush(
            self.wrapOutboundOut(self.connection.takeOutput() ?? ByteBuffer()),
            promise: promises.first
        )
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard mode != .input else { return context.close(mode: mode, promise: promise) }
        guard self.state != .closing else { return context.channel.closeFuture.cascade(to: promise) }
        guard self.state == .open else {
            self.state = .closing
            self.failPending(ChannelError.ioOnClosedChannel)
            return context.close(promise: promise)
        }
        if mode == .all { self.state = .closing }
        if !exchange(&self.isOutputClosed, with: true) { self.connection.shutDown() }
        let alert = self.connection.takeOutput() ?? ByteBuffer()
        self.failPending(ChannelError.ioOnClosedChannel)
        let written = context.writeAndFlush(self.wrapOutboundOut(alert)).assumeIsolated()
        guard mode == .all else { return written.whenComplete { _ in context.close(mode: .output, promise: promise) } }
        context.channel.closeFuture.cascade(to: promise)
        let timeout = context.eventLoop.assumeIsolated().scheduleTask(in: Self.closeTimeout) {
            context.close(promise: nil)
        }
        written.whenComplete { _ in
            timeout.cancel()
            context.close(promise: nil)
        }
    }

    private func fail(_ error: TLSError, _ context: ChannelHandlerContext) {
        self.state = .closing
        context.fireErrorCaught(error)
        self.failPending(error)
        context.close(promise: nil)
    }

    private func failPending(_ error: any Error) {
        for write in exchange(&self.pending, with: []) { write.promise?.fail(error) }
    }
}
