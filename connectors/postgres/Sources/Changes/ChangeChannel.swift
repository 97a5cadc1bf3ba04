internal import Environment
internal import Platform
internal import Synchronization

/// The state that the thread of a slot shares with the readers of its tables.
final class ChangeChannel: Sendable {
    typealias Queue = ChangeQueue<any DiskFile>

    struct State {
        var queue: Queue
        var released = LogPosition.beforeSnapshot

        /// Whether a checkpoint may need the slot.
        var isNeeded: Bool

        /// Whether a large transaction is being received.
        var isReceiving = false
        var warning: String?
        var failure: PostgresError?
        var isClosed = false
        var hasEnded = false
    }

    /// The time that a closed reader waits for the removal of a slot that is no longer needed.
    private static let closingMilliseconds: Int64 = 5_000

    let state: Mutex<State>

    /// The signal to the thread that the queue has space or is closed.
    let wakeup = Wakeup()
    private let ended = Wakeup()

    static var now: Int64 { SystemMonotonicClock().nanoseconds / 1_000_000 }

    /// Starts the thread that reads the slot.
    init(_ capture: SlotCapture, queue: Queue, scratchDirectory: String, wake: @escaping @Sendable () -> Void) {
        self.state = Mutex(State(queue: queue, isNeeded: queue.position != LogPosition.beforeSnapshot))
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

    func close() {
        guard self.state.withLock({ !exchange(&$0.isClosed, with: true) && !$0.hasEnded }) else { return }
        self.wakeup.signal()
        self.ended.wait(milliseconds: Self.closingMilliseconds)
    }
}

/// The tables that a job reads through one slot.
struct SlotCapture: Sendable {
    let members: [(source: ChangeSource, bookmark: TableBookmark)]

    var server: PostgresServer { self.members[0].source.server }
    var slot: TableBookmark.Slot { self.members[0].bookmark.slot }
    var tables: [UInt32] { self.members.map(\.bookmark.oid) }

    /// The publication that the program names, which Weir neither changes nor drops.
    var namedPublication: String? { self.members.lazy.compactMap(\.source.publication).first }
    var publication: String { self.namedPublication ?? self.ownPublication }
    var ownPublication: String { TableBookmark.Slot.publication(of: self.slot.name) }

    /// Returns the current definitions of the tables, after checking that the job can continue with them.
    func open(_ connection: PostgresConnection) throws(PostgresError) -> [CapturedTable] {
        try self.members.map { source, bookmark throws(PostgresError) in
            let table = try CapturedTable(named: source.table, connection)
            try table.check(against: bookmark, source.schema)
            return table
        }
    }
}
