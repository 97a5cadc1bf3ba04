internal import ConnectorKit
internal import Environment
internal import Platform
internal import WireFormat

/// A numbered request for one page of a reply.
///
/// The server keeps a channel's last reply, so a call that arrives twice takes effect once.
struct FollowCall: Hashable {
    let channel: UInt64
    let sequence: UInt64
    let offset: Int
    let request: FollowRequest

    /// The size of every page but the last, which keeps a reply from delaying other messages between the nodes.
    static let pageBytes: Int = 1 << 20

    var bytes: [UInt8] {
        var writer = MessageWriter()
        writer.write(self.channel)
        writer.write(self.sequence)
        writer.write(Int64(self.offset))
        self.request.write(to: &writer)
        return writer.bytes
    }
}

extension FollowCall {
    init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        self.channel = try reader.read()
        self.sequence = try reader.read()
        self.offset = try reader.readCount()
        self.request = try FollowRequest(from: &reader)
    }
}

/// The way from one source in one process to the nodes that follow its files.
struct FollowRoute: Sendable {
    let cluster: any FileCluster

    /// The receiver of the warnings and edits that the nodes report.
    let files: FollowedFiles

    /// The server in this process, which follows the files of its own node without involving that node.
    let server: FollowServer

    init(cluster: any FileCluster, files: FollowedFiles) {
        (self.cluster, self.files) = (cluster, files)
        self.server = FollowServer(heldLimit: FileTracker.heldLimit, decoder: files.typed?.decoder)
    }
}

/// A sequence of requests to the ``FollowServer`` of one node.
struct FollowChannel: Sendable {
    let node: UInt32
    private let route: FollowRoute
    private let summary: String
    private let id: UInt64 = SystemEntropy().next()
    private var sequence: UInt64 = 0

    /// The size above which a reply is treated as malformed; the names of four million files fit.
    private static let replyBytesLimit: Int = 2 << 30

    init(to node: UInt32, _ settings: FollowSettings, _ route: FollowRoute) throws(ConnectorError) {
        self.node = node
        self.route = route
        self.summary = settings.selection.summary
        try self.call(.open(settings))
    }

    /// Sends a request, and throws an error that restarts the stream if the node is lost or has been restarted.
    @discardableResult
    mutating func call(_ request: FollowRequest) throws(ConnectorError) -> FollowReply {
        self.sequence += 1
        var bytes: [UInt8] = []
        let isOwn = try self.node == self.route.cluster.ownNode()
        while bytes.count < Self.replyBytesLimit {
            let call = FollowCall(channel: self.id, sequence: self.sequence, offset: bytes.count, request: request)
                .bytes
            let page = (isOwn ? self.route.server.serve(call) : self.route.cluster.follow(call, on: self.node)) ?? []
            bytes = bytes.isEmpty ? page : bytes + page
            if page.count < FollowCall.pageBytes { break }
        }
        guard let reply = try? FollowReply(bytes) else {
            throw .restart("node \(self.node), which has files of '\(self.summary)', is down or was restarted")
        }
        self.route.files.warn(reply.warnings.map { "node \(self.node): \($0)" })
        self.route.files.report(edits: reply.edits.map { "node \(self.node): \($0)" })
        if let failure = reply.failure {
            throw ConnectorError(.user, retry: .never, "node \(self.node) reports: \(failure)")
        }
        return reply
    }

    /// Sends a list in as many requests as its length requires.
    @discardableResult
    mutating func send<Element>(
        _ elements: [Element],
        as request: ([Element]) -> FollowRequest
    ) throws(ConnectorError) -> [FollowReply] {
        var replies: [FollowReply] = []
        for start in stride(from: 0, to: elements.count, by: FollowRequest.splitLimit) {
            replies.append(try self.call(request(Array(elements[start...].prefix(FollowRequest.splitLimit)))))
        }
        return replies
    }

    mutating func recognise(_ names: [String]) throws(ConnectorError) -> [Recognition] {
        try self.send(names, as: FollowRequest.recognise).flatMap(\.recognitions)
    }

    mutating func close() { _ = try? self.call(.close) }
}

extension ConnectorError {
    /// Returns an outage, after which a stream resumes from its checkpoint without using one of its restarts.
    static func restart(_ reason: String) -> ConnectorError {
        ConnectorError(.external, retry: .after(.seconds(1)), reason)
    }
}
