internal import ClusterService
internal import Environment
internal import JobsCore
internal import Locks
internal import Platform

/// The shell of ``GroupCommit``, which proposes the checkpoints of all streams that a node manages.
///
/// Isolation: any thread.
final class CheckpointCommits: Sendable {
    /// A callback that receives whether the checkpoint was committed, or nil if the proposal must be repeated.
    typealias Completion = @Sendable (_ isCommitted: Bool?) -> Void

    private let node: ClusterNode
    private let group = Mutex(GroupCommit<(command: [UInt8], complete: Completion)>())

    private let busy = Mutex(BusyStreams())

    init(node: ClusterNode) { self.node = node }

    private static var now: Int64 { Int64(SystemMonotonicClock().now / .milliseconds(1)) }

    func propose(_ command: JobCommand, jobCount: Int, _ complete: @escaping Completion) {
        let delay = self.group.withLock { $0.add((command.encoded, complete), jobCount: jobCount, now: Self.now) }
        guard let delay else { return }
        // The calls of one turn of the event loop share a Raft step.
        self.node.post(afterMilliseconds: delay) { node in
            for (command, complete) in self.group.withLock({ $0.take(now: Self.now) }) {
                node.call(.command(command), group: JobCatalog.group) { complete(Self.isCommitted($0)) }
            }
        }
    }

    /// Records a commit, and returns the least interval until its stream's next early checkpoint.
    func pace(after checkpoint: StreamCheckpoint) -> UInt32 {
        UInt32(
            clamping: self.busy.withLock {
                $0.noteCommit(job: checkpoint.job, stream: checkpoint.stream, now: Self.now)
            }
        )
    }

    func hold(_ job: UInt64, interval: UInt32) {
        self.busy.withLock { $0.hold(job: job, interval: Int64(interval), now: Self.now) }
    }

    private static func isCommitted(_ result: Result<[UInt8], ClusterError>) -> Bool? {
        switch result {
        case .failure(.overloaded), .failure(.unavailable), .failure(.unknownOutcome): nil
        case .failure: false
        case .success(let bytes): if case .done = JobOutcome(bytes) { true } else { false }
        }
    }
}
