import ClusterService
import FoundationEssentials
import HTTPTypes
import NIOCore
import NIOHTTP1
import ServingService

/// The fast path that serves simple key-value requests directly on the connection's event loop.
///
/// All other requests go to the router.
///
/// Clients send tens of thousands of these requests, and the overhead of tasks, middleware and routing would exceed the
/// cost of the replicated log (`docs/decisions/0073-simple-key-requests-bypass-the-router.md`).
final class PlainKeyRequests: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    private enum Input {
        case part(HTTPServerRequestPart)
        case event(Any)
        case error(any Error)
    }

    private enum Phase {
        case idle
        case receiving(PlainKeyRequest, HTTPRequestHead)
        /// The request is complete, but must wait until the client has read more of the earlier responses.
        case blocked(PlainKeyRequest)
        case executing

        var queuesInput: Bool {
            switch self {
            case .idle, .receiving: false
            case .blocked, .executing: true
            }
        }
    }

    private let service: KeyService

    /// The number of requests that were passed to the router and have no response yet.
    private var routedCount = 0
    private var phase = Phase.idle
    private var body = ByteBuffer()

    /// The input received after the current request.
    ///
    /// It holds at most one batch of reads, because reading is paused while it is not empty.
    private var queue = CircularBuffer<Input>()
    private var isReadHeld = false

    /// The completion of the last response, of this handler or of the router.
    private var lastWrite: EventLoopFuture<Void>?
    private var isInputClosed = false

    /// The time that a client which has closed its output has to read the rest of its responses.
    private static let lingerLimit = TimeAmount.seconds(30)

    /// The cached `Date` header for the current second.
    private var date = (second: Int64.min, text: "")

    init(_ service: KeyService) { self.service = service }

    // MARK: Requests

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.receive(.part(self.unwrapInboundIn(data)), context)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event as? ChannelEvent == .inputClosed { self.isInputClosed = true }
        self.receive(.event(event), context)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { self.receive(.error(error), context) }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        context.fireChannelWritabilityChanged()
        guard case .blocked(let request) = self.phase else { return }
        self.execute(request, context)
        self.resume(context)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.queue.removeAll()
        context.fireChannelInactive()
    }

    func read(context: ChannelHandlerContext) {
        if self.queue.isEmpty { context.read() } else { self.isReadHeld = true }
    }

    private func receive(_ input: Input, _ context: ChannelHandlerContext) {
        if self.phase.queuesInput || !self.queue.isEmpty {
            self.queue.append(input)
        } else {
            self.process(input, context)
        }
    }

    private func process(_ input: Input, _ context: ChannelHandlerContext) {
        switch (input, self.phase) {
        case (.part(.head(let head)), _):
            guard self.routedCount == 0, let request = PlainKeyRequest(head, of: self.service) else {
                return self.route(head, context)
            }
            self.phase = .receiving(request, head)
            self.body.clear()
        case (.part(.body(var bytes)), .receiving): self.body.writeBuffer(&bytes)
        case (.part(.end), .receiving(let request, _)): self.execute(request, context)
        case (.part(let part), _): context.fireChannelRead(self.wrapInboundOut(part))
        case (.event(let event), _):
            self.routeIncompleteRequest(context)
            context.fireUserInboundEventTriggered(event)
        case (.error(let error), _):
            self.routeIncompleteRequest(context)
            context.fireErrorCaught(error)
        }
    }

    private func route(_ head: HTTPRequestHead, _ context: ChannelHandlerContext) {
        self.routedCount += 1
        context.fireChannelRead(self.wrapInboundOut(.head(head)))
    }

    /// Passes a partially received request to the router, which handles errors, shutdown and end of input.
    private func routeIncompleteRequest(_ context: ChannelHandlerContext) {
        guard case .receiving(_, let head) = self.phase else { return }
        self.phase = .idle
        self.route(head, context)
        if self.body.readableBytes > 0 { context.fireChannelRead(self.wrapInboundOut(.body(self.body))) }
        context.fireChannelReadComplete()
    }

    private func execute(_ request: PlainKeyRequest, _ context: ChannelHandlerContext) {
        guard context.channel.isWritable else { return self.phase = .blocked(request) }
        self.phase = .executing
        let message: GroupRequest
        do {
            message = try request.message(Array(self.body.readableBytesView))
        } catch {
            return self.finish(try? KeyResponse(error as? Problem ?? .otherVersions), context)
        }
        let loop = context.eventLoop
        let bound = NIOLoopBound((self, context), eventLoop: loop)
        self.service.call(message, request.group) { result in
            loop.execute {
                let (requests, context) = bound.value
                requests.finish(try? request.reply(result), context)
                requests.resume(context)
            }
        }
    }

    private func finish(_ reply: KeyResponse?, _ context: ChannelHandlerContext) {
        // This should not happen, because strings and numbers can always be encoded.
        guard let reply else { return context.close(promise: nil) }
        self.send(reply, context)
        self.phase = .idle
    }

    /// Processes queued input until another request has to wait.
    private func resume(_ context: ChannelHandlerContext) {
        guard !self.queue.isEmpty else { return }
        while !self.phase.queuesInput, let input = self.queue.popFirst() { self.process(input, context) }
        context.fireChannelReadComplete()
        guard self.isReadHeld, self.queue.isEmpty else { return }
        self.isReadHeld = false
        context.read()
    }

    // MARK: Responses

    private func send(_ reply: KeyResponse, _ context: ChannelHandlerContext) {
        var headers: HTTPHeaders = [
            "Content-Type": reply.type, "Content-Length": "\(reply.body.readableBytes)",
            "Date": self.currentDate, "Server": ControlServer.name,
        ]
        if let version = reply.version { headers.add(name: "ETag", value: "\"\(version)\"") }
        let status = HTTPResponseStatus(statusCode: reply.status.code, reasonPhrase: reply.status.reasonPhrase)
        let head = HTTPResponseHead(version: .http1_1, status: status, headers: headers)
        context.write(self.wrapOutboundOut(.head(head)), promise: nil)
        context.write(self.wrapOutboundOut(.body(.byteBuffer(reply.body))), promise: nil)
        self.lastWrite = context.writeAndFlush(self.wrapOutboundOut(.end(nil)))
    }

    private var currentDate: String {
        let now = Date()
        let second = Int64(now.timeIntervalSince1970)
        if second != self.date.second { self.date = (second, now.httpText) }
        return self.date.text
    }

    /// Forwards the router's responses and counts the completed ones.
    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard case .end = self.unwrapOutboundIn(data) else { return context.write(data, promise: promise) }
        let promise = promise ?? context.eventLoop.makePromise(of: Void.self)
        (self.routedCount, self.lastWrite) = (max(0, self.routedCount - 1), promise.futureResult)
        context.write(data, promise: promise)
    }

    /// Sends the remaining responses first, which closing a half-closed connection would discard.
    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        // The server closes the input when it stops, and must not wait for a client then.
        if mode == .input { self.lastWrite = nil }
        guard self.isInputClosed, let lastWrite else { return context.close(mode: mode, promise: promise) }
        let timeout = context.eventLoop.assumeIsolated().scheduleTask(in: Self.lingerLimit) {
            context.close(promise: nil)
        }
        lastWrite.assumeIsolated().whenComplete { _ in
            timeout.cancel()
            context.close(mode: mode, promise: promise)
        }
    }
}
