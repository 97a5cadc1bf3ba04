internal import ConnectorKit
internal import CoreTypes
internal import JobExecution
internal import Locks
internal import Platform

/// A client that asks nodes which files they can see.
struct FileSurvey: Sendable {
    private let link: JobsLink

    /// Returns whether a node's reply is still needed.
    var isAwaited: @Sendable (ReplicaID) -> Bool
    private let clock = SystemMonotonicClock()

    /// The timeout for requests that a node can serve without listing many files.
    static let quickMilliseconds: Int64 = 2_000

    /// The timeout for requests whose replies are essential to the job.
    ///
    /// It is longer than the time needed to declare a frozen node down.
    static let listMilliseconds: Int64 = 60_000

    /// The delay before a request is first resent, because requests and replies can be lost.
    ///
    /// Later delays increase.
    private static let firstPause = Duration.milliseconds(500)
    private static let pauseFactor = 3
    private static let longestPause = Duration.seconds(5)

    /// The interval between checks of which nodes are still up.
    private static let tickMilliseconds: Int64 = 100

    /// The maximum number of files per input that a node checks.
    ///
    /// Larger inputs are sampled evenly.
    private static let sampleCount = 256

    /// The number of attempts to fetch a list, which may change while it is being fetched.
    private static let listTries = 3

    /// Creates a client.
    ///
    /// `isAwaited` returns whether to keep waiting for a node's reply, and returns false once the node is down.
    init(_ link: JobsLink, isAwaited: @escaping @Sendable (ReplicaID) -> Bool = { _ in true }) {
        self.link = link
        self.isAwaited = isAwaited
    }

    /// The replies received so far.
    private final class Replies: Sendable {
        let replies = Mutex<[ReplicaID: NodeReply]>([:])

        /// The time at which each node last reported that it is still working.
        let workingAt = Mutex<[ReplicaID: Duration]>([:])
        let wakeup = Wakeup()
    }

    /// Resends a request until every node has replied, gone down or been silent for `milliseconds`.
    func ask(
        _ request: NodeRequest,
        of nodes: [ReplicaID],
        milliseconds: Int64 = Self.listMilliseconds
    ) -> [ReplicaID: NodeReply] {
        let (responses, bytes) = (Replies(), request.bytes)
        let start = self.clock.now
        var (askAt, pause) = (start, Self.firstPause)
        while true {
            let now = self.clock.now
            let (replies, workingAt) = (responses.replies.withLock { $0 }, responses.workingAt.withLock { $0 })
            let left = nodes.filter { node in
                replies[node] == nil && now - (workingAt[node] ?? start) < .milliseconds(milliseconds)
                    && self.isAwaited(node)
            }
            guard !left.isEmpty else { return replies }
            if now >= askAt {
                // A reply to any earlier attempt is equally valid. The backoff avoids overloading a slow node.
                self.post(bytes, to: left, milliseconds: milliseconds, responses)
                askAt = now + pause
                pause = min(pause * Self.pauseFactor, Self.longestPause)
            }
            responses.wakeup.wait(milliseconds: Self.tickMilliseconds)
        }
    }

    private func post(_ request: [UInt8], to nodes: [ReplicaID], milliseconds: Int64, _ replies: Replies) {
        for node in nodes {
            self.link.post(request, to: node, milliseconds: milliseconds) { bytes in
                let reply = NodeReply(received: bytes)
                guard reply != .working else { return replies.workingAt.withLock { $0[node] = self.clock.now } }
                replies.replies.withLock { $0[node] = reply }
                replies.wakeup.signal()
            }
        }
    }

    /// Returns the visibility of a program's inputs on the nodes.
    ///
    /// If `isVital` is true, the timeout is longer.
    func locality(of inputs: [FilePatterns], among nodes: [ReplicaID], isVital: Bool = false) -> InputLocality {
        let limit = isVital ? Self.listMilliseconds : Self.quickMilliseconds
        let replies = inputs.isEmpty ? [:] : self.ask(.find(inputs), of: nodes, milliseconds: limit)
        return InputLocality(inputs, nodes: nodes, replies: replies)
    }

    /// Returns which nodes can read the listed splits, with their fingerprints.
    ///
    /// If `isVital` is true, the timeout is longer.
    func locality(
        of splits: [Split],
        _ listing: FileListing,
        among nodes: [ReplicaID],
        isVital: Bool = false
    ) -> FileLocality {
        let limit = isVital ? Self.listMilliseconds : Self.quickMilliseconds
        return FileLocality(self.ask(.check(splits, listing), of: nodes, milliseconds: limit))
    }

    /// Fetches a node's list of splits for an input, or returns nil if the node does not respond.
    func list(_ order: ListCommand, on node: ReplicaID) throws(ConnectorError) -> [Split]? {
        for _ in 0..<Self.listTries {
            if let splits = try self.take(order, from: node) { return splits }
            if !self.isAwaited(node) { return nil }
        }
        return nil
    }

    /// Returns the nodes that share a directory with this one, by checking whether they see a uniquely named marker in
    /// it.
    func sharing(_ directory: String, among nodes: [ReplicaID]) -> Set<ReplicaID> {
        let path = "\(directory)/.weir-mark-\(String(SystemEntropy().next(), radix: 16))"
        let disk = LocalDisk()
        guard (try? disk.createDirectory(path)) != nil else { return [] }
        defer { disk.removeTree(path) }
        let replies = self.ask(.hasDirectory(path), of: nodes, milliseconds: Self.quickMilliseconds)
        return Set(replies.filter { if case .done = $0.value { true } else { false } }.keys)
    }

    /// Fetches all pages of a node's list, or returns nil if the list was replaced in the meantime or the node did not
    /// respond.
    private func take(_ order: ListCommand, from node: ReplicaID) throws(ConnectorError) -> [Split]? {
        var splits: [Split] = []
        var digest: UInt64?
        while true {
            let request = NodeRequest.files(order, from: splits.count)
            let reply = self.ask(request, of: [node])[node]
            if case .unseen(let reason) = reply { throw .reported(reason, by: node) }
            guard case .splits(let page, let count, let list) = reply, digest == nil || digest == list,
                !page.isEmpty || count == splits.count
            else { return nil }
            digest = list
            splits += page
            if splits.count == count { return splits }
        }
    }

    /// Samples the files and returns the last split of each sampled file.
    ///
    /// A node that has the last split has the whole file.
    static func sample(of splits: [Split]) -> [Split] {
        let last = splits.indices.filter { index in
            index + 1 == splits.count || splits[index + 1].resource != splits[index].resource
        }
        let count = min(last.count, Self.sampleCount)
        return (0..<count).map { splits[last[count == 1 ? 0 : $0 * (last.count - 1) / (count - 1)]] }
    }
}

extension ConnectorError {
    static func reported(_ reason: String, by node: ReplicaID) -> ConnectorError {
        ConnectorError(.user, retry: .never, "node \(node) reports: \(reason)")
    }
}
