internal import ClusterService
internal import CoreTypes
internal import Environment
internal import JobsCore
internal import Locks
internal import Platform

/// A run's pending requests to replicate its checkpoints to other nodes.
///
/// Isolation: any thread.
final class CheckpointCopies: Sendable {
    private struct OpenCopy {
        let number: UInt64
        let node: ReplicaID
        let request: [UInt8]
        var isAsked = false
        var respondedAt: Duration
    }

    /// A callback that receives the outcome of a copy request.
    typealias Completion = @Sendable (StreamSupervisor.Input) -> Void

    private let node: ClusterNode
    private let job: UInt64
    private let clock = SystemMonotonicClock()
    private let copies = Mutex<[UInt64: OpenCopy]>([:])

    /// The time after which a copy fails if its node has not responded.
    private static let silenceLimit = Duration.seconds(10) * FailureTimeouts.scale

    /// The timeout of one request.
    ///
    /// If replication takes longer, its progress is polled.
    private static let requestMilliseconds: Int64 = 1_000

    init(node: ClusterNode, job: UInt64) {
        self.node = node
        self.job = job
    }

    var isEmpty: Bool { self.copies.withLock { $0.isEmpty } }

    func add(_ order: StreamSupervisor.CopyCommand, epoch: UInt64) {
        self.add(.copy(order, job: self.job, epoch: epoch), order.number, on: order.node)
    }

    func add(_ command: ShareCommand, epoch: UInt64) {
        self.add(.share(command, job: self.job, epoch: epoch), command.number, on: command.node)
    }

    private func add(_ request: NodeRequest, _ number: UInt64, on node: ReplicaID) {
        let copy = OpenCopy(number: number, node: node, request: request.bytes, respondedAt: self.clock.now)
        self.copies.withLock { $0[number] = copy }
    }

    /// Polls the progress of every pending replication request.
    func poll(_ complete: @escaping Completion) {
        let now = self.clock.now
        let (requests, lost) = self.copies.withLock { copies in
            let lost = copies.values.filter { now - $0.respondedAt >= Self.silenceLimit }
            for order in lost { copies[order.number] = nil }
            let due = copies.values.filter { !$0.isAsked }.sorted { $0.number < $1.number }
            for order in due { copies[order.number]?.isAsked = true }
            return (due, lost)
        }
        for order in lost { complete(.copyTimedOut(order.number)) }
        for order in requests {
            self.node.post { node in
                node.ask(order.request, of: order.node, .jobs, milliseconds: Self.requestMilliseconds) { result in
                    self.note((try? result.get()).flatMap { try? NodeReply($0) }, of: order.number, complete)
                }
            }
        }
    }

    private func note(_ reply: NodeReply?, of order: UInt64, _ complete: Completion) {
        let isComplete = self.copies.withLock { copies in
            switch reply {
            case .done, .problem: return copies.removeValue(forKey: order) != nil
            case nil: break
            default: copies[order]?.respondedAt = self.clock.now
            }
            copies[order]?.isAsked = false
            return false
        }
        guard isComplete else { return }
        let problem: String? = if case .problem(let text) = reply { text } else { nil }
        complete(.copied(order, problem: problem))
    }
}
