internal import Glibc
internal import HTTPCore
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix
internal import SecureChannels

/// A connection to an origin that carries one request and response at a time.
///
/// It never calls its dispatcher from within ``send(_:for:_:)``, so a queue of failing calls causes no recursion.
///
/// SAFETY: all state is accessed on the event loop of the dispatcher only.
final class OutboundConnection: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = HTTPClientResponsePart

    private struct Exchange {
        let call: ConnectionPool.CallID
        let request: OutboundRequest
        var receiver: (any BodyReceiver)?
        var response: OutboundResponse?
        var keepsAlive = false
        var isWritten = false
    }

    /// The idle timeout of a connection.
    ///
    /// Many servers close idle connections after 5 s, and a request that is sent while the server is closing the
    /// connection is lost.
    private static let idleTimeout = TimeAmount.seconds(4)

    /// The time for which a call that needs only the status waits for the body, so that it can reuse the connection.
    private static let optionalBodyTimeout = TimeAmount.seconds(1)

    /// The connect timeout that applies while the host has other addresses left to try.
    private static let fallbackTimeout = TimeAmount.seconds(2)

    /// The maximum number of addresses to try for one host name.
    private static let addressLimit = 8

    /// The size of one write and of one bulk read, which stays in the processor's cache while it is copied.
    private static let chunkBytes = 256 << 10

    private let id: ConnectionPool.ConnectionID
    private let origin: Origin
    private let dispatcher: CallDispatcher
    private var channel: (any Channel)?
    private var exchange: Exchange?
    private var idleTimer: Scheduled<Void>?
    private var bodyTimer: Scheduled<Void>?
    private var stallTimer: Scheduled<Void>?
    private var lastProgress = NIODeadline.now()
    private var proxy: OutboundURL?

    /// The host and port to which the proxy is asked to connect, or nil if there is no tunnel.
    private var tunnelTarget: String?
    private let unfolding = UnfoldingDecoder()
    private var isReused = false
    private var isClosed = false

    /// Whether the current request has been handed to the channel.
    private(set) var hasSent = false

    init(_ id: ConnectionPool.ConnectionID, to origin: Origin, dispatcher: CallDispatcher) {
        self.id = id
        self.origin = origin
        self.dispatcher = dispatcher
    }

    func send(_ request: OutboundRequest, for call: ConnectionPool.CallID, _ receiver: (any BodyReceiver)?) {
        self.idleTimer?.cancel()
        self.exchange = Exchange(call: call, request: request, receiver: receiver)
        self.hasSent = false
        if let milliseconds = request.stallMilliseconds {
            self.lastProgress = .now()
            self.watchForStall(milliseconds: milliseconds)
        }
        self.dispatcher.loop.execute { if self.isReused { self.write() } else { self.resolve() } }
    }

    private func watchForStall(milliseconds: Int64) {
        let seen = self.lastProgress
        self.stallTimer = self.dispatcher.loop.scheduleTask(deadline: seen + .milliseconds(milliseconds)) {
            guard self.lastProgress == seen else { return self.watchForStall(milliseconds: milliseconds) }
            self.fail(.timeout(milliseconds: milliseconds))
        }
    }

    func close() {
        self.stallTimer.take()?.cancel()
        self.isClosed = true
        self.exchange = nil
        self.idleTimer?.cancel()
        self.channel.take()?.close(promise: nil)
    }

    /// Completes the call with the part of the response that has arrived, and returns whether that was possible.
    @discardableResult
    func truncateResponse() -> Bool {
        // A server cannot have accepted a request that it has not received completely.
        guard let exchange = self.exchange, exchange.request.truncatesResponse, let response = exchange.response,
            exchange.isWritten || !response.isSuccess
        else { return false }
        self.exchange?.keepsAlive = false
        self.finish()
        return true
    }

    private func fail(_ reason: OutboundError.Reason) {
        guard !self.truncateResponse() else { return }
        guard let exchange = self.exchange.take() else { return self.dispatcher.discard(self.id) }
        let isStale = self.isReused && exchange.response == nil && reason == .disconnected
        self.dispatcher.receive(reason, for: exchange.call, isStale: isStale)
    }

    // MARK: Connecting

    private func resolve() {
        guard !self.isClosed else { return }
        do { self.proxy = try self.dispatcher.configuration.proxies.proxy(for: self.origin) } catch {
            return self.fail(.invalidRequest(error.description))
        }
        // Only the proxy may be able to resolve the name, but an allow-list must check the address.
        if let proxy, self.dispatcher.configuration.policy == .unrestricted {
            return self.connect(through: proxy, tunnelTo: self.origin.isSecure ? self.origin.host : nil)
        }
        self.resolve(self.origin.host) { self.connect(toAllowed: $0) }
    }

    private func connect(through proxy: OutboundURL, tunnelTo host: Origin.Host?) {
        self.tunnelTarget = host.map { "\($0):\(self.origin.port)" }
        self.resolve(proxy.origin.host) { result in
            let addresses = (try? result.get()) ?? []
            self.connect(
                to: addresses.prefix(Self.addressLimit),
                firstError: "the proxy \(proxy.origin) is unreachable"
            )
        }
    }

    private func resolve(
        _ host: Origin.Host,
        then next: @escaping @Sendable (Result<[IPAddress], OutboundError.Reason>) -> Void
    ) {
        switch host {
        case .address(let address): next(.success([address]))
        case .name(let name):
            self.dispatcher.configuration.resolver.resolve(name) { result in
                self.dispatcher.loop.execute { next(result) }
            }
        }
    }

    private func connect(toAllowed result: Result<[IPAddress], OutboundError.Reason>) {
        switch result {
        case .failure(let reason): self.fail(reason)
        case .success(let addresses):
            guard let first = addresses.first else { return self.fail(.unresolved("it has no address")) }
            let allowed = addresses.filter { self.dispatcher.configuration.policy.allows($0, for: self.origin) }
            guard !allowed.isEmpty else { return self.fail(.addressNotAllowed(first)) }
            if let proxy { return self.connect(through: proxy, tunnelTo: .address(allowed[0])) }
            self.connect(to: allowed.prefix(Self.addressLimit), firstError: nil)
        }
    }

    /// Connects to the given IP addresses in turn.
    ///
    /// The host name is not used, because a second lookup could return an address that has not been checked against the
    /// allow-list.
    private func connect(to addresses: ArraySlice<IPAddress>, firstError: String?) {
        guard let request = self.exchange?.request else { return }
        let port = Int((self.proxy?.origin ?? self.origin).port)
        guard let address = addresses.first,
            let socket = try? SocketAddress(ipAddress: address.description, port: port)
        else { return self.fail(.unreachable(firstError ?? "the address is invalid")) }
        ClientBootstrap(group: self.dispatcher.loop)
            .connectTimeout(addresses.count > 1 ? Self.fallbackTimeout : .milliseconds(request.timeoutMilliseconds))
            .channelInitializer { channel in
                // Cancelling the call closes the channel, even while it is connecting.
                self.channel = channel
                guard self.dispatcher.configuration.isForBulkTransfers else {
                    return channel.eventLoop.makeSucceededVoidFuture()
                }
                return channel.setOption(
                    .recvAllocator,
                    value: FixedSizeRecvByteBufferAllocator(capacity: Self.chunkBytes)
                )
            }
            .connect(to: socket)
            .whenComplete { result in
                switch result {
                case .success(let channel): self.openTunnel(channel)
                case .failure(let error):
                    self.connect(to: addresses.dropFirst(), firstError: firstError ?? Self.text(of: error))
                }
            }
    }

    private func openTunnel(_ channel: any Channel) {
        guard let proxy, let target = self.tunnelTarget, !self.isClosed else { return self.configure(channel) }
        let tunnel = ProxyTunnel(through: proxy, to: target) { reason in
            if let reason { self.fail(reason) } else { self.configure(channel) }
        }
        do { try channel.pipeline.syncOperations.addHandler(tunnel) } catch { self.fail(Self.reason(for: error)) }
    }

    private func configure(_ channel: any Channel) {
        guard !self.isClosed else { return channel.close(promise: nil) }
        var encoding = HTTPRequestEncoder.Configuration()
        encoding.automaticallySetFramingHeaders = false
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderListSize = OutboundRequest.headerBytesLimit
        do {
            if self.origin.isSecure {
                try self.dispatcher.tlsContext()
                    .secureClient(channel, host: self.origin.host.identity)
            }
            try channel.pipeline.syncOperations.addHandlers(
                HTTPRequestEncoder(configuration: encoding),
                self.unfolding,
                ByteToMessageHandler(HTTPResponseDecoder(limitConfiguration: limits)),
                self
            )
        } catch {
            return self.fail(Self.reason(for: error))
        }
        self.write()
    }

    private func write() {
        guard let request = self.exchange?.request, let channel = self.channel else { return }
        var head = HTTPRequestHead(
            version: .http1_1,
            method: HTTPMethod(rawValue: request.method),
            uri: request.url.target,
            headers: HTTPHeaders(request.sentHeaders.map { ($0.name, $0.value) })
        )
        if let proxy, self.tunnelTarget == nil {
            head.uri = "\(self.origin)\(head.uri)"
            if let login = proxy.basicAuthorization { head.headers.add(name: "proxy-authorization", value: login) }
        }
        self.hasSent = true
        self.unfolding.unfolder = HeaderUnfolder()
        channel.write(HTTPClientRequestPart.head(head), promise: nil)
        self.write(body: (request.body ?? [])[...])
    }

    /// Writes the body in chunks, so that it is never copied whole and a slow upload still shows progress.
    private func write(body: ArraySlice<UInt8>) {
        guard self.exchange != nil, let channel = self.channel else { return }
        let rest = body.dropFirst(Self.chunkBytes)
        var part = HTTPClientRequestPart.body(.byteBuffer(ByteBuffer(bytes: body.prefix(Self.chunkBytes))))
        if rest.isEmpty {
            if !body.isEmpty { channel.write(part, promise: nil) }
            part = .end(nil)
        }
        channel.writeAndFlush(part).whenComplete { result in
            self.lastProgress = .now()
            switch result {
            case .success where rest.isEmpty: self.exchange?.isWritten = true
            case .success: self.dispatcher.loop.execute { self.write(body: rest) }
            // Defer the failure, so that any response that the server sent before closing the connection is read first.
            case .failure: self.dispatcher.loop.execute { self.fail(.disconnected) }
            }
        }
    }

    // MARK: Reading

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard let request = self.exchange?.request else { return }
        self.lastProgress = .now()
        switch self.unwrapInboundIn(data) {
        case .head(let head):
            guard head.status.code != 101 else { return self.fail(.invalidResponse("unexpected status 101")) }
            let headers = head.headers.map { OutboundHeader(unchecked: $0.name, $0.value) }
            let response = OutboundResponse(to: request, status: Int(head.status.code), headers: headers)
            if response.isSuccess { self.exchange?.receiver?.start(response) } else { self.exchange?.receiver = nil }
            self.exchange?.response = response
            self.exchange?.keepsAlive = head.isKeepAlive
            guard request.truncatesResponse else { return }
            self.bodyTimer = self.dispatcher.loop.scheduleTask(in: Self.optionalBodyTimeout) {
                _ = self.truncateResponse()
            }
        case .body(let buffer):
            if let receiver = self.exchange?.receiver {
                guard unsafe !buffer.withUnsafeReadableBytes({ unsafe receiver.receive($0) }) else { return }
                self.exchange?.keepsAlive = false
                return self.finish()
            }
            let capacity = request.responseBytesLimit - (self.exchange?.response?.body.count ?? 0)
            self.exchange?.response?.body.append(contentsOf: buffer.readableBytesView.prefix(capacity))
            guard buffer.readableBytes > capacity else { return }
            guard request.truncatesResponse else {
                return self.fail(.responseTooLarge(limitBytes: request.responseBytesLimit))
            }
            self.exchange?.keepsAlive = false
            self.finish()
        case .end: self.finish()
        }
    }

    private func finish() {
        guard let exchange = self.exchange, let response = exchange.response else { return }
        self.exchange = nil
        self.bodyTimer.take()?.cancel()
        self.stallTimer.take()?.cancel()
        if exchange.keepsAlive, exchange.isWritten {
            // Defer reuse, so that surplus bytes from the current read are not taken as the response to the next
            // request.
            self.dispatcher.loop.execute { self.becomeIdle() }
        } else {
            self.dispatcher.discard(self.id)
        }
        self.dispatcher.receive(response, for: exchange.call)
    }

    private func becomeIdle() {
        guard !self.isClosed else { return }
        self.isReused = true
        self.idleTimer = self.dispatcher.loop.scheduleTask(in: Self.idleTimeout) { self.dispatcher.discard(self.id) }
        self.dispatcher.release(self.id)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { self.fail(Self.reason(for: error)) }

    func channelInactive(context: ChannelHandlerContext) { self.fail(.disconnected) }

    private static func reason(for error: any Error) -> OutboundError.Reason {
        switch error {
        case let error as TLSError:
            switch error.kind {
            case .truncated: .disconnected
            case .untrustedCertificate: .untrustedCertificate
            case .wrongHost: .wrongHost
            case .unsupportedProtocol: .tls("the server does not support TLS 1.2 or 1.3; check the scheme and the port")
            default: .tls(error.description)
            }
        case HTTPParserError.invalidEOFState, is IOError, is ChannelError: .disconnected
        case HTTPParserError.headerOverflow: .invalidResponse("it has too many headers, or they are too large")
        default: .invalidResponse("\(error)")
        }
    }

    private static func text(of error: any Error) -> String {
        if case ChannelError.connectTimeout = error { return "the host is not responding" }
        guard let code = (error as? IOError)?.errnoCode, let text = unsafe strerror(code) else { return "\(error)" }
        return unsafe String(cString: text).lowercased()
    }
}

/// A channel handler that joins folded header lines, which the response decoder would refuse.
private final class UnfoldingDecoder: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    /// The number of bytes that are unfolded in one step, so that little of the body is copied.
    private static let stepBytes = 2_048

    var unfolder = HeaderUnfolder()

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !self.unfolder.isInBody else { return context.fireChannelRead(data) }
        var (rest, bytes) = (self.unwrapInboundIn(data), [UInt8]())
        while !self.unfolder.isInBody, rest.readableBytes > 0 {
            bytes += self.unfolder.unfold(rest.readBytes(length: min(rest.readableBytes, Self.stepBytes)) ?? [])
        }
        context.fireChannelRead(self.wrapInboundOut(ByteBuffer(bytes: bytes)))
        if rest.readableBytes > 0 { context.fireChannelRead(self.wrapInboundOut(rest)) }
    }
}
