internal import ConnectorKit
private import Locks
internal import Platform

/// A thread that fetches the records of one reader from one node, one reply ahead of that reader.
final class NodeFeed: Sendable {
    /// What the node has reported, as of the last reply that the reader has taken.
    struct Status {
        var repliedAt: Int64?

        /// The time of the request that the node has yet to answer.
        var askedAt: Int64?

        /// The time up to which the reader's files have been delivered.
        var coveredAt: Int64?
        var expectsSplit: Bool = false
        var obstacle: String?
    }

    private struct State {
        var added: [StreamSplit] = []
        var pauses: [Int: Bool] = [:]
        var reply: FollowReply?
        var status = Status()
        var failure: ConnectorError?
        var isClosed: Bool = false
    }

    /// The pause after a reply without records.
    private static let pollMilliseconds: Int64 = 200

    private let state = Mutex(State())
    private let wakeup = Wakeup()

    init(node: UInt32, _ following: ClusterFollowing, wake: @escaping @Sendable () -> Void) throws(ConnectorError) {
        do {
            try DetachedThread.start(name: "weir-follow") {
                do throws(ConnectorError) {
                    var channel = try FollowChannel(to: node, following.readerSettings, following.route)
                    try self.run(&channel, clock: following.route.files.clock, wake)
                    channel.close()
                } catch {
                    self.state.withLock { $0.failure = error }
                    wake()
                }
            }
        } catch {
            throw ConnectorError(.external, retry: .never, "cannot follow the files of node \(node): \(error)")
        }
    }

    func add(_ splits: [StreamSplit]) {
        self.change { state in
            state.added += splits
            state.status.coveredAt = nil
        }
    }

    func setPaused(_ split: Int, _ isPaused: Bool) { self.change { $0.pauses[split] = isPaused } }

    func close() { self.change { $0.isClosed = true } }

    private func change(_ body: (inout State) -> Void) {
        self.state.withLock { body(&$0) }
        self.wakeup.signal()
    }

    /// Returns the next reply that has records or changes, if there is one, and the status after it.
    func take() throws(ConnectorError) -> (reply: FollowReply?, status: Status) {
        let (reply, status, failure) = self.state.withLock { ($0.reply.take(), $0.status, $0.failure) }
        if let failure { throw failure }
        if reply != nil { self.wakeup.signal() }
        return (reply, status)
    }

    private func run(
        _ channel: inout FollowChannel,
        clock: FollowedFiles.Clock,
        _ wake: () -> Void
    ) throws(ConnectorError) {
        var addedAt: Int64 = 0
        while self.state.withLock({ !$0.isClosed }) {
            guard self.state.withLock({ $0.reply == nil }) else {
                self.wakeup.wait()
                continue
            }
            let (added, pauses) = self.state.withLock {
                (exchange(&$0.added, with: []), exchange(&$0.pauses, with: [:]))
            }
            self.state.withLock { $0.status.askedAt = clock.now() }
            if !added.isEmpty { addedAt = clock.now() }
            try channel.send(added, as: FollowRequest.add)
            let sentAt = clock.now()
            let reply = try channel.call(
                .poll(paused: pauses.filter(\.value).map(\.key), resumed: pauses.filter { !$0.value }.map(\.key))
            )
            let hasChanges = !reply.records.isEmpty || !reply.states.isEmpty
            self.state.withLock { state in
                // A scan that preceded a split does not cover it.
                let coveredAt = reply.age.map { sentAt - $0 }.flatMap {
                    state.added.isEmpty && $0 >= addedAt ? $0 : nil
                }
                state.status = Status(
                    repliedAt: sentAt,
                    coveredAt: coveredAt,
                    expectsSplit: reply.expectsSplit,
                    obstacle: reply.obstacle
                )
                state.reply = hasChanges ? reply : nil
            }
            if hasChanges { wake() } else { self.wakeup.wait(milliseconds: Self.pollMilliseconds) }
        }
    }
}
