package import ClusterService
import EventLoops
import Locks
import NIOCore
import NIOHTTP1
import Platform
import SecureChannels

/// A blocking HTTP client for a node.
///
/// It must not be used from an event loop or a task.
package struct ControlClient: Sendable {
    package enum Method: Sendable {
        case get
        case post
        case put
        case delete

        fileprivate var name: HTTPMethod {
            switch self {
            case .get: .GET
            case .post: .POST
            case .put: .PUT
            case .delete: .DELETE
            }
        }
    }

    package struct Reply: Sendable {
        package let status: Int
        package let body: [UInt8]

        /// The `ETag` header, which holds a version.
        package let entityTag: String?

        /// The `Retry-After` header in seconds, if present.
        package let retryAfter: Int64?

        /// The warnings of SQL statements.
        package var notices: [String] = []

        /// The redirect target, such as `//127.0.0.1:8401/v1/data`.
        fileprivate let location: String?

        fileprivate var otherNode: NodeAddress? {
            self.location.flatMap { NodeAddress(String($0.trimmingPrefix("//").prefix { $0 != "/" })) }
        }
    }

    /// The name of the response header that holds a percent-encoded warning.
    package static let noticeHeader = "Weir-Notice"

    package let server: NodeAddress

    /// The TLS configuration, or nil for plain HTTP.
    private let security: TLSContext?

    /// The token that is sent as `Authorization: Bearer …`.
    private let token: String?

    /// The parent span of the requests in W3C Trace Context format, if any.
    package var traceparent: String?

    /// The other nodes of the cluster, which are tried in order if this one is unreachable.
    package var others: [ControlClient] = []

    /// The maximum size of a response body.
    private static let bodyBytesLimit = 64 << 20

    /// The connect timeout when there is another node to fail over to.
    private static let connectSeconds: Int64 = 3

    /// The delay after which a liveness probe is sent to a node that has not responded.
    ///
    /// The request is abandoned if the probe takes longer than ``connectSeconds``.
    private static let probeDelayMilliseconds: Int64 = 1_000

    /// Whether a request to an unresponsive node is abandoned early even if there is no other node to try.
    ///
    /// Callers that retry requests themselves set this.
    package var failsFast = false

    /// The nodes that this process has failed to reach.
    ///
    /// They are tried last.
    private static let unreachable = Mutex<Set<NodeAddress>>([])
    private static let lastResponding = Mutex<NodeAddress?>(nil)

    /// A callback that receives each chunk of a response body, on an event loop.
    package typealias Receiver = @Sendable ([UInt8]) -> Void

    package init(server: NodeAddress, token: String? = nil) {
        self.server = server
        self.security = nil
        self.token = token
    }

    /// Creates a client that uses TLS, and throws if the CA certificates cannot be loaded.
    ///
    /// `authority` is a PEM file of trusted CA certificates, or nil to use the system's trust store.
    package init(server: NodeAddress, token: String?, trusting authority: String?) throws(ControlAccessError) {
        self.server = server
        self.token = token
        do {
            self.security = try TLSContext.client(trusting: authority)
        } catch {
            throw ControlAccessError(
                reason: "cannot use the certificates in '\(authority ?? "the system's store")': \(error)"
            )
        }
    }

    private var scheme: String { self.security == nil ? "http" : "https" }

    /// Creates a client with the same settings for another node of the cluster.
    private init(_ client: ControlClient, server: NodeAddress) {
        self.server = server
        self.security = client.security
        self.token = client.token
        self.traceparent = client.traceparent
    }

    /// Sends one request on a new connection, and waits up to `seconds` per node for the response.
    ///
    /// `path` is the encoded path, including the query. If there is a `receiver`, the body of a successful response is
    /// streamed to it and has no size limit.
    package func send(
        _ method: Method,
        _ path: String,
        body: [UInt8] = [],
        headers: [(name: String, value: String)] = [],
        seconds: Int64 = 30,
        to receiver: Receiver? = nil
    ) throws(ClusterError) -> Reply {
        let unreachable = Self.unreachable.withLock { $0 }
        let clients = [self] + self.others
        let inOrder =
            clients.filter { !unreachable.contains($0.server) } + clients.filter { unreachable.contains($0.server) }
        var problems: [String] = []
        for var client in inOrder {
            client.traceparent = self.traceparent
            let connectSeconds = clients.count > 1 ? min(seconds, Self.connectSeconds) : seconds
            do throws(SendProblem) {
                var request = Request(method, path, body, headers, receiver)
                // A suspended process still accepts connections, so a successful connect does not show that the node is
                // alive.
                request.checksLiveness = receiver == nil && (clients.count > 1 || self.failsFast)
                // If the request cannot be retried, send it only to a node that is known to be alive.
                if clients.count > 1, method != .get || receiver != nil,
                    Self.lastResponding.withLock({ $0 }) != client.server
                {
                    _ = try client.sendOnce(.livenessProbe, connectSeconds, connectSeconds: connectSeconds)
                }
                var reply = try client.sendOnce(request, seconds, connectSeconds: connectSeconds)
                // A node without a replica of the data redirects to one that has it.
                if reply.status == 307, let other = reply.otherNode {
                    let other = ControlClient(client, server: other)
                    reply = try other.sendOnce(request, seconds, connectSeconds: connectSeconds)
                }
                Self.unreachable.withLock { _ = $0.remove(client.server) }
                Self.lastResponding.withLock { $0 = client.server }
                return reply
            } catch {
                Self.lastResponding.withLock { $0 = nil }
                Self.unreachable.withLock { _ = $0.insert(client.server) }
                // A request that was sent may have taken effect.
                guard case .unreachable(let reason) = error else { throw .unknownOutcome }
                problems.append("\(client.scheme)://\(client.server): \(reason)")
            }
        }
        let text = problems.joined(separator: "; ")
        let nodes = problems.count == 1 ? "the node at \(text)" : "any node (\(text))"
        throw .node(
            "cannot connect to \(nodes); check that a node is running, or specify another with --server or WEIR_SERVER"
        )
    }

    /// The reason why no response was received.
    private enum SendProblem: Error {
        case unreachable(String)
        case unknownOutcome
    }

    private struct Request {
        let method: Method
        let path: String
        let body: [UInt8]
        let headers: [(name: String, value: String)]
        let receiver: Receiver?
        var checksLiveness = false

        static var livenessProbe: Request { Request(.get, "/healthz", [], [], nil) }

        init(
            _ method: Method,
            _ path: String,
            _ body: [UInt8],
            _ headers: [(name: String, value: String)],
            _ receiver: Receiver?
        ) {
            self.method = method
            self.path = path
            self.body = body
            self.headers = headers
            self.receiver = receiver
        }
    }

    private func sendOnce(
        _ request: Request,
        _ seconds: Int64,
        connectSeconds: Int64
    ) throws(SendProblem) -> Reply {
        let loop = Loops.shared
        let promise = loop.makePromise(of: Reply.self)
        let timeout = loop.scheduleTask(in: .seconds(seconds)) {
            promise.fail(ChannelError.connectTimeout(.seconds(seconds)))
        }
        defer { timeout.cancel() }
        let (security, server, receiver) = (self.security, self.server, request.receiver)
        var isSent = false
        do {
            let channel = try TCPOptions(connectSeconds: connectSeconds)
                .connect(to: server.host, port: server.port, on: loop) { channel in
                    channel.eventLoop.makeCompletedFuture {
                        try security?.secureClient(channel, host: server.host)
                        try channel.pipeline.syncOperations.addHTTPClientHandlers()
                        try channel.pipeline.syncOperations.addHandler(
                            ResponseCollector(promise, Self.bodyBytesLimit, receiver)
                        )
                    }
                }
                .waitForResult()
            var head = HTTPRequestHead(version: .http1_1, method: request.method.name, uri: request.path)
            head.headers = ["Host": "\(self.server)", "Connection": "close", "Content-Length": "\(request.body.count)"]
            for header in request.headers { head.headers.replaceOrAdd(name: header.name, value: header.value) }
            if let traceparent, request.headers.allSatisfy({ $0.name != "traceparent" }) {
                head.headers.add(name: "traceparent", value: traceparent)
            }
            if let token { head.headers.add(name: "Authorization", value: "Bearer \(token)") }
            isSent = true
            channel.write(HTTPClientRequestPart.head(head), promise: nil)
            channel.write(HTTPClientRequestPart.body(.byteBuffer(ByteBuffer(bytes: request.body))), promise: nil)
            channel.writeAndFlush(HTTPClientRequestPart.end(nil), promise: nil)
            defer { channel.close(promise: nil) }
            if request.checksLiveness { try self.waitWhileAlive(for: promise.futureResult) }
            return try promise.futureResult.waitForResult()
        } catch {
            promise.fail(error)
            // The request is held back until the certificate has been accepted.
            if [.untrustedCertificate, .wrongHost].contains((error as? TLSError)?.kind) { isSent = false }
            // A server that replies in another protocol has not understood the request.
            if error as? HTTPParserError == .invalidConstant {
                throw .unreachable("this port does not serve HTTP, so use the node's --http address, not that of --sql")
            }
            // Do not retry a write, or a request whose response the receiver may already have partly consumed.
            if isSent, request.method != .get || receiver != nil { throw .unknownOutcome }
            throw .unreachable(Self.reason(error))
        }
    }
}

extension ControlClient {
    private func waitWhileAlive(for reply: EventLoopFuture<Reply>) throws {
        let hasArrived = Atomic(false)
        let completion = Wakeup()
        reply.whenComplete { _ in
            hasArrived.store(true, ordering: .releasing)
            completion.signal()
        }
        // The request's own timeout ends this loop.
        while true {
            completion.wait(milliseconds: Self.probeDelayMilliseconds)
            if hasArrived.load(ordering: .acquiring) { return }
            let isAlive =
                (try? self.sendOnce(.livenessProbe, Self.connectSeconds, connectSeconds: Self.connectSeconds)) != nil
            guard isAlive || hasArrived.load(ordering: .acquiring) else {
                throw ChannelError.connectTimeout(.seconds(Self.connectSeconds))
            }
        }
    }

    private static func reason(_ error: any Error) -> String {
        guard (error as? TLSError)?.kind == .untrustedCertificate else { return ConnectionFailure.reason(error) }
        return
            "its certificate is not signed by a trusted authority (set WEIR_AUTHORITY to a PEM file with the CA "
            + "certificate)"
    }

}

/// A channel handler that assembles an HTTP response from its parts.
private final class ResponseCollector: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart

    private let promise: EventLoopPromise<ControlClient.Reply>
    private let limit: Int
    private let receiver: ControlClient.Receiver?
    private var status = 0
    private var location: String?
    private var entityTag: String?
    private var retryAfter: Int64?
    private var notices: [String] = []
    private var body: [UInt8] = []

    init(_ promise: EventLoopPromise<ControlClient.Reply>, _ limit: Int, _ receiver: ControlClient.Receiver?) {
        self.promise = promise
        self.limit = limit
        self.receiver = receiver
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch self.unwrapInboundIn(data) {
        case .head(let head):
            self.status = Int(head.status.code)
            self.entityTag = head.headers.first(name: "ETag")
            self.retryAfter = head.headers.first(name: "Retry-After").flatMap { Int64($0) }
            self.notices = head.headers[ControlClient.noticeHeader].map {
                String(decoding: PercentCoding.decode($0.utf8) ?? [], as: UTF8.self)
            }
            self.location = head.headers.first(name: "Location")
        case .body(let buffer):
            if let receiver, self.status == 200 { return receiver(Array(buffer.readableBytesView)) }
            self.body += buffer.readableBytesView
            if self.body.count > self.limit {
                self.promise.fail(NIOTooManyBytesError(maxBytes: self.limit))
                context.close(promise: nil)
            }
        case .end:
            self.promise.succeed(
                ControlClient.Reply(
                    status: self.status,
                    body: self.body,
                    entityTag: self.entityTag,
                    retryAfter: self.retryAfter,
                    notices: self.notices,
                    location: self.location
                )
            )
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.promise.fail(error)
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) { self.promise.fail(ChannelError.eof) }
}
