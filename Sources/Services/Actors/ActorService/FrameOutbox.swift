internal import ClusterCore
internal import ClusterService
internal import CoreTypes
internal import DataCore
internal import Locks

/// The frames of transient actors that are waiting to be sent to other nodes, in order.
///
/// A frame cannot be sent when it is created, because its creator holds a lock that a failing connection may need.
///
/// Isolation: any thread.
final class FrameOutbox: Sendable {
    private struct State {
        var frames: [(frame: JobFrame, node: UInt32)] = []

        /// Whether the event loop is already scheduled to send the waiting frames.
        var isScheduled = false
    }

    private let node: ClusterNode
    private let state = Mutex(State())

    init(_ node: ClusterNode) { self.node = node }

    /// Queues a frame.
    ///
    /// The size of the queue is bounded by the flow control windows of the links.
    func add(_ frame: JobFrame, to node: UInt32) {
        let isScheduled = self.state.withLock { state in
            state.frames.append((frame, node))
            return exchange(&state.isScheduled, with: true)
        }
        if !isScheduled { self.node.post { self.send(self.take(), on: $0) } }
    }

    /// Runs `body` on the event loop, and then sends the frames that it added directly instead of scheduling a task.
    ///
    /// - Returns: Whether any frame was sent.
    func sending(after body: () -> Void) -> Bool {
        self.state.withLock { $0.isScheduled = true }
        body()
        let frames = self.take()
        if !frames.isEmpty { self.node.runOrPost { self.send(frames, on: $0) } }
        return !frames.isEmpty
    }

    private func take() -> [(frame: JobFrame, node: UInt32)] {
        self.state.withLock { exchange(&$0, with: State()).frames }
    }

    private func send(_ frames: [(frame: JobFrame, node: UInt32)], on node: isolated ClusterNode) {
        let isKnown = node.version(of: .data) >= DataCommand.clockForm
        for (frame, number) in frames {
            guard let id = node.members.first(where: { $0.id.node == number })?.id else { continue }
            node.notify(isKnown ? frame.encoded : frame.frame, to: id, of: .data)
        }
    }
}
