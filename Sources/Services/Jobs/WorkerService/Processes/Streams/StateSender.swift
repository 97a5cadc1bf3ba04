internal import Engine
internal import Environment
internal import Locks
internal import Platform

/// A sender that retains the subtasks' state snapshots for a checkpoint and transmits them on request.
///
/// It sends each snapshot to the stream's manager on a dedicated thread.
///
/// Isolation: any thread. Call `close` last.
final class StateSender: Sendable {
    private struct State {
        var frozen: [Int64: [StreamSubtaskID: StageSnapshot]] = [:]

        /// The checkpoints whose state is no longer needed.
        var settled: Set<Int64> = []

        /// The bytes that have been sent but not consumed yet.
        var waitingBytes = 0
        var isClosed = false
    }

    /// An error that aborts the encoding of state that is no longer needed.
    private struct Unwanted: Error {}

    private let send: @Sendable (StreamWorkerEvent) -> Void
    private let state = Mutex(State())
    private let thread: WorkThread

    /// A signal that the flow-control window may have space, or that the pending state is no longer needed.
    private let wakeup = Wakeup()

    /// The number of bytes that may be in flight to the manager.
    private static let windowBytes = 8 << 20

    /// The size of the parts in which a chunk is sent.
    ///
    /// A chunk may be as large as a subtask's entire state.
    private static let partBytes = 1 << 20

    init(send: @escaping @Sendable (StreamWorkerEvent) -> Void) throws(EnvironmentError) {
        self.send = send
        self.thread = try WorkThread(name: "weir-state", isLowPriority: true)
    }

    func keep(_ snapshot: StageSnapshot, of subtask: StreamSubtaskID, checkpoint: Int64) {
        self.state.withLock { $0.frozen[checkpoint, default: [:]][subtask] = snapshot }
    }

    func encode(_ request: StateRequest) { self.thread.post { self.perform(request) } }

    /// Releases the state of a checkpoint.
    ///
    /// `end` is called once the state is no longer being read.
    func settle(_ checkpoint: Int64, then end: @escaping @Sendable () -> Void) {
        self.state.withLock { _ = $0.settled.insert(checkpoint) }
        self.wakeup.signal()
        self.thread.post {
            self.state.withLock { state in
                state.frozen[checkpoint] = nil
                state.settled.remove(checkpoint)
            }
            end()
        }
    }

    /// Records that the manager has consumed `byteCount` bytes.
    func take(byteCount: Int) {
        self.state.withLock { $0.waitingBytes -= byteCount }
        self.wakeup.signal()
    }

    func close() {
        self.state.withLock { $0.isClosed = true }
        self.wakeup.signal()
        self.thread.close()
    }

    private func perform(_ request: StateRequest) {
        let pieces = self.state.withLock { $0.frozen[request.checkpoint]?[request.subtask]?.pieces }
        guard let pieces, pieces.indices.contains(request.piece), let content = pieces[request.piece].content else {
            return self.send(.stateEnd(request.number, problem: "the worker does not have the requested state"))
        }
        do {
            try content.encode { chunk in
                var start = 0
                repeat {
                    let end = min(start + Self.partBytes, chunk.count)
                    try self.awaitCapacity(for: end - start, of: request.checkpoint)
                    self.send(.state(request.number, Array(chunk[start..<end]), isLast: end == chunk.count))
                    start = end
                } while start < chunk.count
            }
            self.send(.stateEnd(request.number, problem: nil))
        } catch {
            self.send(.stateEnd(request.number, problem: "\(error)"))
        }
    }

    private func awaitCapacity(for byteCount: Int, of checkpoint: Int64) throws(Unwanted) {
        while true {
            let hasCapacity = try self.state.withLock { state throws(Unwanted) in
                guard !state.isClosed, !state.settled.contains(checkpoint) else { throw Unwanted() }
                guard state.waitingBytes + byteCount <= Self.windowBytes else { return false }
                state.waitingBytes += byteCount
                return true
            }
            if hasCapacity { return }
            self.wakeup.wait()
        }
    }
}
