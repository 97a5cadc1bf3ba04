import HTTPTypes
import HummingbirdCore
import Logging
import NIOCore
import NIOHTTP1
import Platform
import SecureChannels
import Synchronization

/// A flag that indicates whether the client of a request is still connected.
final class ClientPresence: Sendable {
    private let hasLeft = Atomic<Bool>(false)

    var isGone: Bool { self.hasLeft.load(ordering: .relaxed) }

    fileprivate func end() { self.hasLeft.store(true, ordering: .relaxed) }
}

/// A channel handler that receives the requests of a connection.
///
/// It sends `100 Continue` (RFC 9110 §10.1.1), times out slow requests and idle connections, and detects disconnects.
/// It also enforces the rules of RFC 9112 for `Host`, `Connection` and HTTP/1.0, for the router and the fast path
/// alike.
final class RequestReception: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    let presence = ClientPresence()

    /// The reason why the user of this connection is not served, which ``LocalUserMiddleware`` enforces.
    private let userRefusal: String?
    private let bodyTime: TimeAmount
    private let idleTime: TimeAmount

    /// The number of requests whose responses have not been written completely.
    private var openCount = 0
    private var isReadingBody = false
    private var isResponding = false

    /// Whether the newest request is waiting for `100 Continue`.
    private var awaitsContinue = false
    private var deadline: Scheduled<Void>?

    /// The last request to serve before the connection is closed, or nil if it has not arrived yet.
    ///
    /// Later requests are discarded.
    private var last: LastRequest?

    private struct LastRequest {
        let head: HTTPRequestHead

        /// The error with which the request is rejected before it reaches the router.
        let refusal: Problem?
    }

    /// The time at which the connection was opened or the latest response ended.
    private var idleSince = NIODeadline.uptimeNanoseconds(0)
    private var idleEnd: Scheduled<Void>?

    /// Creates a handler.
    ///
    /// `bodyTime` is the timeout for receiving a request body, and `idleTime` is the timeout for an idle connection.
    /// Neither limits how long a client may wait for a response.
    init(bodyTime: TimeAmount = .seconds(90), idleTime: TimeAmount = .seconds(90), userRefusal: String? = nil) {
        self.userRefusal = userRefusal
        self.bodyTime = bodyTime
        self.idleTime = idleTime
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.idleSince = context.eventLoop.now
        self.scheduleIdleCheck(context)
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.idleEnd?.cancel() }

    private func scheduleIdleCheck(_ context: ChannelHandlerContext) {
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        self.idleEnd = context.eventLoop.scheduleTask(deadline: self.idleSince + self.idleTime) {
            let (reception, context) = bound.value
            reception.endIfIdle(context)
        }
    }

    private func endIfIdle(_ context: ChannelHandlerContext) {
        let now = context.eventLoop.now
        if self.openCount > 0 { self.idleSince = now }
        guard now < self.idleSince + self.idleTime else { return context.close(promise: nil) }
        self.scheduleIdleCheck(context)
    }

    // MARK: Requests

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.last == nil || self.isReadingBody else { return }
        switch self.unwrapInboundIn(data) {
        case .head(let head): return self.receive(head, context)
        case .body: break
        case .end:
            self.isReadingBody = false
            self.awaitsContinue = false
            self.deadline?.cancel()
            self.deadline = nil
        }
        context.fireChannelRead(data)
    }

    private func receive(_ head: HTTPRequestHead, _ context: ChannelHandlerContext) {
        var head = head
        let fields = ConnectionFields(head)
        self.openCount += 1
        guard fields.hasValidHost else {
            let refusal = Problem(.badRequest, "a request must have exactly one Host header")
            self.last = LastRequest(head: head, refusal: refusal)
            // The router responds to a parser error with 400 after the earlier responses, and closes the connection.
            return context.fireErrorCaught(HTTPParserError.invalidHeaderToken)
        }
        if fields.closesConnection {
            // The router recognises only this exact form of the header.
            head.headers.replaceOrAdd(name: "Connection", value: "close")
            self.last = LastRequest(head: head, refusal: nil)
        }
        // The fast path leaves a request with this header to the router.
        if let userRefusal { head.headers.replaceOrAdd(name: LocalUserMiddleware.header, value: userRefusal) }
        self.isReadingBody = true
        self.awaitsContinue = fields.expectsContinue
        self.askForBody(context)
        context.fireChannelRead(self.wrapInboundOut(.head(head)))
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        // Most requests have arrived completely by now and need no timer.
        if self.isReadingBody, self.deadline == nil {
            let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
            self.deadline = context.eventLoop.scheduleTask(in: self.bodyTime) {
                let (reception, context) = bound.value
                reception.timeOutBody(context)
            }
        }
        context.fireChannelReadComplete()
    }

    /// Sends `100 Continue`, unless the response to an earlier request is still pending.
    private func askForBody(_ context: ChannelHandlerContext) {
        guard self.awaitsContinue, self.openCount == 1 else { return }
        self.awaitsContinue = false
        let head = HTTPResponseHead(version: .http1_1, status: .continue)
        context.writeAndFlush(self.wrapOutboundOut(.head(head)), promise: nil)
    }

    private func timeOutBody(_ context: ChannelHandlerContext) {
        self.deadline = nil
        guard self.isReadingBody else { return }
        if self.openCount == 1, !self.isResponding {
            let seconds = self.bodyTime.nanoseconds / 1_000_000_000
            let text = """
                {"detail":"the request body did not arrive within \(seconds) s; send less data per request",\
                "status":408,"title":"Request Timeout"}

                """
            let headers: HTTPHeaders = [
                "Content-Type": "application/problem+json", "Content-Length": "\(text.utf8.count)",
                "Connection": "close",
            ]
            let head = HTTPResponseHead(version: .http1_1, status: .requestTimeout, headers: headers)
            context.write(self.wrapOutboundOut(.head(head)), promise: nil)
            context.write(self.wrapOutboundOut(.body(.byteBuffer(ByteBuffer(string: text)))), promise: nil)
            context.writeAndFlush(self.wrapOutboundOut(.end(nil)), promise: nil)
        }
        context.close(promise: nil)
    }

    // MARK: Responses

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        let part = self.unwrapOutboundIn(data)
        if case .head(let head) = part, let last, self.openCount == 1 {
            self.write(head, replying: last, context, promise: promise)
        } else {
            context.write(data, promise: promise)
        }
        switch part {
        case .head: self.isResponding = true
        case .body: break
        case .end:
            self.isResponding = false
            self.openCount -= 1
            self.idleSince = context.eventLoop.now
            self.askForBody(context)
        }
    }

    private func write(
        _ head: HTTPResponseHead,
        replying request: LastRequest,
        _ context: ChannelHandlerContext,
        promise: EventLoopPromise<Void>?
    ) {
        var head = head
        head.headers.replaceOrAdd(name: "Connection", value: "close")
        if request.head.version == .http1_0 {
            // With HTTP/1.0, a body of unknown length is ended by closing the connection instead of being chunked.
            head.version = .http1_0
            head.headers.remove(name: "Transfer-Encoding")
        }
        let body = request.head.method == .HEAD ? nil : try? request.refusal?.document
        if let body {
            head.headers.replaceOrAdd(name: "Content-Type", value: Problem.type)
            head.headers.replaceOrAdd(name: "Content-Length", value: "\(body.readableBytes)")
        }
        context.write(self.wrapOutboundOut(.head(head)), promise: promise)
        if let body { context.write(self.wrapOutboundOut(.body(.byteBuffer(body))), promise: nil) }
    }

    // MARK: Disconnects

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .inputClosed? = event as? ChannelEvent { self.presence.end() }
        context.fireUserInboundEventTriggered(event)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.presence.end()
        self.deadline?.cancel()
        context.fireChannelInactive()
    }
}

/// The connection-related header fields of a request.
private struct ConnectionFields {
    let hasValidHost: Bool
    private(set) var closesConnection: Bool
    private(set) var expectsContinue = false

    init(_ head: HTTPRequestHead) {
        let isOld = head.version == .http1_0
        var hostCount = 0
        self.closesConnection = isOld
        for (name, value) in head.headers {
            if Self.equal(name.utf8, "host") {
                hostCount += 1
            } else if Self.equal(name.utf8, "expect") {
                self.expectsContinue = !isOld && Self.equal(value.utf8, "100-continue")
            } else if Self.equal(name.utf8, "connection"), !Self.equal(value.utf8, "keep-alive") {
                let options = value.utf8.split { ", \t".utf8.contains($0) }
                if options.contains(where: { Self.equal($0, "close") }) { self.closesConnection = true }
            }
        }
        self.hasValidHost = hostCount == 1 || isOld && hostCount == 0
    }

    /// Compares two strings case-insensitively.
    ///
    /// It does not allocate, because it runs for every request.
    private static func equal(_ text: some Collection<UInt8>, _ lowercase: String) -> Bool {
        text.count == lowercase.utf8.count && text.elementsEqual(lowercase.utf8) { $0 | 0x20 == $1 }
    }
}

/// An HTTP channel whose requests pass through a ``RequestReception``.
struct ReceivingChannel: ServerChildChannel {
    let base: HTTP1Channel
    let keys: KeyService

    /// The TLS context, or nil for plain HTTP.
    let tls: TLSContext?
    let users: LocalUsers?

    func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<HTTP1Channel.Value> {
        do { try self.tls?.secureServer(channel) } catch { return channel.eventLoop.makeFailedFuture(error) }
        let keys = self.keys
        let endpoint = { (address: SocketAddress?) in (host: address?.ipAddress ?? "", port: address?.port ?? 0) }
        let refusal = self.users?.refusal(of: endpoint(channel.remoteAddress), at: endpoint(channel.localAddress))
        return self.base.setup(channel: channel, logger: logger).flatMapThrowing { value in
            let pipeline = channel.pipeline.syncOperations
            let decoder = try pipeline.handler(type: ByteToMessageHandler<HTTPRequestDecoder>.self)
            let reception = RequestReception(userRefusal: refusal)
            try pipeline.addHandlers(reception, PlainKeyRequests(keys), position: .after(decoder))
            return value
        }
    }

    func handle(value: HTTP1Channel.Value, logger: Logger) async {
        await self.base.handle(value: value, logger: logger)
    }
}
