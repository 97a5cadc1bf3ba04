package import ConnectorKit
internal import Engine
internal import Environment
internal import JobsCore
private import Locks
internal import Platform
package import Storage

/// A worker's own instances of its stream's sinks.
package protocol WorkerOutput: Sendable {
    /// Returns the sink to which the worker's subtasks write, or nil if they must send their records to the manager.
    ///
    /// It may block on the external system.
    func join(_ plan: SinkPlan, _ context: WorkerOutputContext) -> (any StreamSink)?

    /// Starts a delivery, and calls `answer` from another thread when it has ended.
    func deliver(_ order: DeliveryOrder, _ answer: @escaping @Sendable (MemberAnswer) -> Void)

    /// Divides the pending output; `restored` has the blobs of the checkpoint from which the run has resumed.
    func cut(_ order: CutOrder, store: any BlobStore, restored: (any BlobStore)?) -> MemberAnswer

    /// Returns what has been written since the last call, for the sinks whose order the manager watches.
    func takeSpans() -> [(sink: WrittenOutput.Sink, span: OutputSpan)]

    /// Limits the time for which writes wait for disk space, or ends their wait if the stream is cancelled.
    func noteStop(isCancelled: Bool)

    /// Abandons the deliveries in progress.
    func close()
}

/// What the sinks of a worker need from its session.
package struct WorkerOutputContext: Sendable {
    package let files: WorkerFiles?

    /// The highest checkpoint number that earlier runs have used.
    package let lastNumber: Int64
    package let manager: WriterSharing.Call
    package let warn: @Sendable (String) -> Void
    package let warnOfLoss: @Sendable (String) -> Void
}

/// The part of a worker that keeps the snapshots of its subtasks, and writes them when the manager asks for that.
///
/// Isolation: any thread. Call `close` last.
final class MemberShare: Sendable {
    let files: WorkerFiles
    private let restored: (any BlobStore)?
    private let thread: WorkThread
    private let frozen = Mutex<[Int64: [OwnedState]]>([:])

    init(_ files: WorkerFiles, restored: (any BlobStore)?, holdsOutput: Bool) throws(EnvironmentError) {
        self.files = files
        self.restored = restored
        self.thread = try WorkThread(name: "weir-state", isLowPriority: !holdsOutput)
    }

    func keep(_ states: [OwnedState], checkpoint: Int64) {
        self.frozen.withLock { $0[checkpoint, default: []] += states }
    }

    func write(_ text: [UInt8], _ answer: @escaping @Sendable (MemberAnswer) -> Void) {
        self.thread.post {
            do {
                let order = try CheckpointManifest(parsing: text)
                let states = self.frozen.withLock { $0[order.number] ?? [] }.sorted { $0.owner < $1.owner }
                let list = try self.files.write(states, for: order)
                var checkpoint = StreamCheckpoint(job: 0, stream: "", number: order.number, digest: 0)
                checkpoint.shares = list.shares
                Failpoint.shareWritten.reach()
                answer(.written(Array(list.text.utf8), list.shares.isEmpty ? nil : checkpoint))
            } catch {
                let reason = (error as? CheckpointError)?.whileRunning.description ?? "\(error)"
                answer(.failed(SentFailure(.external, "worker \(self.files.index): \(reason)"), retry: nil))
            }
        }
    }

    func cut(_ order: CutOrder, of output: any WorkerOutput, _ answer: @escaping @Sendable (MemberAnswer) -> Void) {
        self.thread.post { answer(output.cut(order, store: self.files.store, restored: self.restored)) }
    }

    /// Releases the snapshots of a checkpoint, and calls `end` once they are no longer being read.
    func settle(_ checkpoint: Int64, isStored: Bool, then end: @escaping @Sendable () -> Void) {
        // A stored checkpoint has been written, and its subtasks must learn of it before the next barrier.
        guard !isStored else {
            self.frozen.withLock { $0[checkpoint] = nil }
            return end()
        }
        self.thread.post {
            self.frozen.withLock { $0[checkpoint] = nil }
            self.files.abandon(checkpoint)
            end()
        }
    }

    func close() { self.thread.close() }
}
