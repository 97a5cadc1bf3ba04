internal import ConnectorKit
internal import Environment
internal import Platform
internal import Synchronization

/// The state that the thread of a slot shares with the readers of its tables.
final class ChangeChannel: Sendable {
    typealias Queue = ChangeQueue<any DiskFile>

    struct State {
        var queue: Queue
        var members: LogMembers

        /// The channel of the tables that are joining, until the readers have taken all of its pages.
        var join: ChangeChannel?
        var released = LogPosition.beforeSnapshot

        /// The position of the snapshot, if this run has taken it.
        var snapshotPosition: Int64?

        /// Whether a checkpoint may need the slot.
        var isNeeded: Bool

        /// Whether a large transaction is being received.
        var isReceiving = false
        var warning: String?
        var failure: PostgresError?
        var isClosed = false
        var hasEnded = false

        func position(of member: Int) -> Int64 {
            self.members.standings[member] == .following ? self.queue.position : LogPosition.beforeSnapshot
        }
    }

    /// The time that a closed reader waits for the removal of a slot that is no longer needed.
    private static let closingMilliseconds: Int64 = 5_000

    let state: Mutex<State>
    private let capture: SlotCapture

    /// The signal to the thread that the queue has space or is closed.
    let wakeup = Wakeup()
    private let ended = Wakeup()

    static var now: Int64 { SystemMonotonicClock().nanoseconds / 1_000_000 }

    /// Starts the thread that reads the slot.
    init(
        _ capture: SlotCapture,
        members: LogMembers,
        queue: Queue,
        scratchDirectory: String,
        wake: @escaping @Sendable () -> Void
    ) {
        let isNeeded: Bool = queue.position != LogPosition.beforeSnapshot
        self.state = Mutex(State(queue: queue, members: members, isNeeded: isNeeded))
        self.capture = capture
        do {
            try DetachedThread.start(name: "weir-changes") {
                ChangeReceiver(capture, self, scratchDirectory: scratchDirectory, wake: wake).run()
                self.state.withLock { $0.hasEnded = true }
                self.ended.signal()
            }
        } catch {
            self.state.withLock { ($0.failure, $0.hasEnded) = (PostgresError("\(error)"), true) }
        }
    }

    var isClosed: Bool { self.state.withLock { $0.isClosed } }

    /// Gives the admitted tables their positions, if the readers have taken everything before those.
    func completeJoin() {
        let reached: [Int] = self.state.withLock { state in
            guard let join = state.join, state.members.joining.isEmpty, join.state.withLock({ $0.queue.isEmpty })
            else { return [] }
            let reached: [Int] = state.members.advance(to: state.queue.position)
            if !reached.isEmpty { state.join = nil }
            return reached
        }
        for member in reached { self.capture.members[member].source.separateTable?.noteChange() }
    }

    /// Ends the reading without waiting for the thread, and keeps the pages that have been received.
    func stop() {
        self.state.withLock { $0.isClosed = true }
        self.wakeup.signal()
    }

    func close() {
        guard self.state.withLock({ !exchange(&$0.isClosed, with: true) && !$0.hasEnded }) else { return }
        self.wakeup.signal()
        self.ended.wait(milliseconds: Self.closingMilliseconds)
    }
}
