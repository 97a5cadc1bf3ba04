import ClusterService
import FoundationEssentials
import HTTPTypes
import NIOCore
import NIOHTTP1
import ServingService

/// Answers plain requests for keys on the event loop of their connection; all others go on to the router.
///
/// Clients send them by the ten thousand, and tasks, middlewares and routes would take more time than the log
/// (`docs/decisions/0073-plain-requests-for-keys-pass-by-the-router.md`).
final class PlainKeyRequests: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    private enum Kept {
        case part(HTTPServerRequestPart)
        case event(Any)
    }

    private let service: KeyService

    /// Requests that the router has, and hasn't answered.
    private var routedCount = 0

    /// The one that is answered here, and as much of its body as has come.
    private var request: PlainKeyRequest?
    private var body = ByteBuffer()

    /// Its end has come, and the group was asked.
    private var isAsking = false

    /// What came behind it, so that answers keep the order of requests; nothing more is read meanwhile.
    private var kept: [Kept] = []
    private var isReadHeld = false

    /// The `Date` of answers in this second.
    private var date = (second: Int64.min, text: "")

    init(_ service: KeyService) { self.service = service }

    // MARK: Requests

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let part = self.unwrapInboundIn(data)
        guard !self.isAsking else { return self.kept.append(.part(part)) }
        if case .head(let head) = part {
            self.request = self.routedCount == 0 ? PlainKeyRequest(head, of: self.service) : nil
            if self.request == nil { self.routedCount += 1 }
        }
        guard let request else { return context.fireChannelRead(data) }
        switch part {
        case .head: self.body.clear()
        case .body(var bytes): self.body.writeBuffer(&bytes)
        case .end: self.ask(request, context)
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        // The end of the input, or of the server, ends the connection where nobody else knows of a request.
        guard self.request == nil else { return self.kept.append(.event(event)) }
        context.fireUserInboundEventTriggered(event)
    }

    /// Somebody asks on without waiting for answers.
    private var isFull: Bool { self.isAsking && !self.kept.isEmpty }

    func read(context: ChannelHandlerContext) {
        if self.isFull { self.isReadHeld = true } else { context.read() }
    }

    private func ask(_ request: PlainKeyRequest, _ context: ChannelHandlerContext) {
        self.isAsking = true
        let loop = context.eventLoop
        let bound = NIOLoopBound((self, context), eventLoop: loop)
        let message: GroupRequest
        do {
            message = try request.message(Array(self.body.readableBytesView))
        } catch {
            let problem = error as? Problem ?? .otherVersions
            guard let answer = try? KeyAnswer(problem) else { return context.close(promise: nil) }
            self.send(answer, context)
            return self.goOn(context)
        }
        self.service.call(message, request.group) { result in
            loop.execute {
                let (requests, context) = bound.value
                // Texts and numbers can always be encoded.
                guard let answer = try? request.answer(result) else { return context.close(promise: nil) }
                requests.send(answer, context)
                requests.goOn(context)
            }
        }
    }

    /// Lets go what was kept.
    private func goOn(_ context: ChannelHandlerContext) {
        self.isAsking = false
        self.request = nil
        guard !self.kept.isEmpty else { return }
        let kept = self.kept
        self.kept = []
        for item in kept {
            switch item {
            case .part(let part): self.channelRead(context: context, data: self.wrapInboundOut(part))
            case .event(let event): self.userInboundEventTriggered(context: context, event: event)
            }
        }
        context.fireChannelReadComplete()
        guard self.isReadHeld, !self.isFull else { return }
        self.isReadHeld = false
        context.read()
    }

    // MARK: Answers

    private func send(_ answer: KeyAnswer, _ context: ChannelHandlerContext) {
        var headers: HTTPHeaders = [
            "Content-Type": answer.type, "Content-Length": "\(answer.body.readableBytes)",
            "Date": self.currentDate, "Server": ControlServer.name,
        ]
        if let version = answer.version { headers.add(name: "ETag", value: "\"\(version)\"") }
        let status = HTTPResponseStatus(statusCode: answer.status.code, reasonPhrase: answer.status.reasonPhrase)
        let head = HTTPResponseHead(version: .http1_1, status: status, headers: headers)
        context.write(self.wrapOutboundOut(.head(head)), promise: nil)
        context.write(self.wrapOutboundOut(.body(.byteBuffer(answer.body))), promise: nil)
        context.writeAndFlush(self.wrapOutboundOut(.end(nil)), promise: nil)
    }

    private var currentDate: String {
        let now = Date()
        let second = Int64(now.timeIntervalSince1970)
        if second != self.date.second { self.date = (second, now.httpText) }
        return self.date.text
    }

    /// Answers of the router.
    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if case .end = self.unwrapOutboundIn(data) { self.routedCount = max(0, self.routedCount - 1) }
        context.write(data, promise: promise)
    }
}
