private import Locks

/// A bounded queue in front of an output that may block, such as a pipe that a log collector no longer reads.
///
/// Isolation: any thread. A separate thread writes while the queue is not empty.
package final class LogQueue: Sendable {
    private struct State {
        var chunks: ArraySlice<[UInt8]> = []
        var byteCount = 0
        var isWriting = false
        var progressAt = ContinuousClock.now
        var droppedCount = 0
        var unreportedCount = 0
    }

    /// The size of the queue beyond which new lines are dropped and counted.
    private static let bytesLimit = 4 << 20

    /// The time without a completed write after which no caller waits for the output.
    private static let stallLimit = Duration.seconds(1)

    private let write: @Sendable ([UInt8]) -> Void
    private let state = Mutex(State())

    package init(write: @escaping @Sendable ([UInt8]) -> Void) { self.write = write }

    package var droppedLineCount: Int { self.state.withLock { $0.droppedCount } }

    /// Queues or drops the bytes, and never waits for the output.
    package func add(_ bytes: [UInt8]) {
        let needsThread = self.state.withLock { state in
            // Dropping continues until the queue is empty, so that one notice marks the position of the whole gap.
            if state.byteCount >= Self.bytesLimit || state.unreportedCount > 0 {
                let count = bytes.count { $0 == UInt8(ascii: "\n") }
                state.droppedCount += count
                state.unreportedCount += count
            } else {
                state.chunks.append(bytes)
                state.byteCount += bytes.count
            }
            if !state.isWriting { state.progressAt = .now }
            return !exchange(&state.isWriting, with: true)
        }
        guard needsThread else { return }
        do {
            try DetachedThread.start(name: "weir-log") { while let bytes = self.next() { self.write(bytes) } }
        } catch {
            self.state.withLock { $0.isWriting = false }
        }
    }

    private func next() -> [UInt8]? {
        self.state.withLock { state in
            state.progressAt = .now
            if let bytes = state.chunks.popFirst() {
                state.byteCount -= bytes.count
                return bytes
            }
            let count = exchange(&state.unreportedCount, with: 0)
            (state.chunks, state.isWriting) = ([], count > 0)
            guard count > 0 else { return nil }
            return Array("\nwarning: \(count) lines were dropped, because the log was not being read\n".utf8)
        }
    }

    /// Waits until half of the queue is free or the output stalls, so that a working log loses no lines in a burst.
    package func waitForCapacity() { self.wait { $0.byteCount > Self.bytesLimit / 2 } }

    /// Waits until everything is written or the output stalls.
    package func drain() { self.wait { $0.isWriting } }

    private func wait(while isBusy: (State) -> Bool) {
        while self.state.withLock({ isBusy($0) && $0.progressAt.duration(to: .now) < Self.stallLimit }) {
            Wakeup().wait(milliseconds: 1)
        }
    }
}
