internal import Engine
internal import Locks
internal import Platform

/// The state snapshot of a subtask in another process.
///
/// It is streamed to this process while the checkpoint is written.
struct RemoteState: FrozenState {
    /// A function that requests the state and returns the queue that receives it.
    let request: @Sendable () -> ChunkQueue

    func encode(_ write: ([UInt8]) throws -> Void) throws {
        let queue = self.request()
        defer { queue.close() }
        while let chunk = try queue.next() { try write(chunk) }
    }
}

/// An error indicating that the state transfer from another process did not complete.
struct RemoteStateError: Error, CustomStringConvertible {
    let description: String
}

/// A queue that passes the chunks of one piece of state from their connection to the thread that writes them.
///
/// Isolation: the transport's thread adds chunks, and another thread removes them.
final class ChunkQueue: Sendable {
    private struct State {
        /// The received parts of an incomplete chunk.
        var partial: [UInt8] = []
        var chunks: [(bytes: [UInt8], lastBytes: Int)] = []
        var hasEnded = false
        var problem: String?
        var isClosed = false
    }

    private let state = Mutex(State())
    private let wakeup = Wakeup()

    /// A function that returns flow-control credit to the sender for bytes that have left the queue.
    private let giveBack: @Sendable (Int) -> Void

    init(giveBack: @escaping @Sendable (Int) -> Void) {
        self.giveBack = giveBack
    }

    /// Adds a part of a chunk.
    ///
    /// Only complete chunks can be removed.
    func add(_ part: [UInt8], isLast: Bool) {
        let isWaiting = self.state.withLock { state in
            guard !state.isClosed else { return false }
            state.partial += part
            guard isLast else { return false }
            state.chunks.append((state.partial, lastBytes: part.count))
            state.partial = []
            return true
        }
        // Return credit for an incomplete chunk immediately, because otherwise its first parts could fill the window
        // and block the rest.
        if isWaiting { self.wakeup.signal() } else { self.giveBack(part.count) }
    }

    /// Ends the queue.
    ///
    /// `problem` is the reason if the state is incomplete.
    func end(problem: String?) {
        self.state.withLock { state in
            guard !state.hasEnded else { return }
            state.hasEnded = true
            state.problem = problem
        }
        self.wakeup.signal()
    }

    /// Waits for the next chunk, and returns nil after the last one.
    func next() throws(RemoteStateError) -> [UInt8]? {
        while true {
            let (chunk, hasEnded, problem) = self.state.withLock { state in
                (state.chunks.isEmpty ? nil : state.chunks.removeFirst(), state.hasEnded, state.problem)
            }
            if let chunk {
                self.giveBack(chunk.lastBytes)
                return chunk.bytes
            }
            if let problem { throw RemoteStateError(description: problem) }
            if hasEnded { return nil }
            self.wakeup.wait()
        }
    }

    /// Discards all queued and future chunks.
    func close() {
        let rest = self.state.withLock { state in
            state.isClosed = true
            defer { (state.partial, state.chunks) = ([], []) }
            return state.chunks.reduce(0) { $0 + $1.lastBytes }
        }
        if rest > 0 { self.giveBack(rest) }
    }
}
