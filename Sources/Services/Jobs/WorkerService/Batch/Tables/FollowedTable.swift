internal import ConnectorKit
internal import Engine
internal import FluentSyntax
internal import Locks
internal import Platform
internal import SimulationSwitch

/// A reader of the changes of a lookup table.
///
/// Isolation: one thread at a time.
protocol TableFeed: AnyObject {
    /// The current rows, newest first.
    var layers: [LookupTable] { get }

    /// The time on the wall clock up to which ``layers`` have every row that has been written.
    var completeTime: Int64 { get }
    var summary: String { get }

    /// The signal of new data, and the longest pause between two polls.
    var wakeup: Wakeup { get }
    var pauseMilliseconds: Int64 { get }

    /// Whether a change takes effect at the next checkpoint instead of immediately.
    var waitsForCheckpoint: Bool { get }

    /// Reads what has changed, and returns whether ``layers`` have.
    func poll() throws(ConnectorError) -> Bool
}

/// A lookup table that a background thread keeps current, until the table is released.
final class FollowedTable: TableFollower {
    // SAFETY: the feed is used only under the lock of `FollowedTable.feed`.
    private struct Held: @unchecked Sendable {
        let feed: any TableFeed
    }

    private struct State {
        var layers: [LookupTable]
        var completeTime: Int64
        /// The layers that wait for a checkpoint.
        var next: [LookupTable]?
        var hasCheckpoints: Bool = false
        var failure: String?
    }

    /// How long a lookup waits for the source to confirm its end, and how often it checks.
    private static let waitLimit = Duration.seconds(30)
    private static let checkMilliseconds: Int64 = 5

    let changes = ChangeCounter()
    private let summary: String
    private let wakeup: Wakeup
    private let feed: Mutex<Held>
    private let state: Mutex<State>

    /// The thread, or nil in a test, which polls before each lookup so that its result does not depend on timing.
    private let thread: WorkThread?

    init(_ feed: any TableFeed) throws(ConnectorError) {
        let (wakeup, pause) = (feed.wakeup, feed.pauseMilliseconds)
        (self.summary, self.wakeup) = (feed.summary, wakeup)
        self.state = Mutex(State(layers: feed.layers, completeTime: feed.completeTime))
        self.feed = Mutex(Held(feed: feed))
        do { self.thread = FixedEnvironment.isOn ? nil : try WorkThread(name: "weir-table") } catch {
            throw ConnectorError(.external, retry: .never, "cannot follow \(feed.summary): \(error)")
        }
        self.thread?.post { [weak self] in
            while let hasChanged = self?.poll() { if !hasChanged { wakeup.wait(milliseconds: pause) } }
        }
    }

    deinit { self.wakeup.signal() }

    /// Returns whether the table has changed, or nil after a failure.
    private func poll() -> Bool? {
        self.feed.withLock { held in
            let hasChanged: Bool
            do throws(ConnectorError) {
                hasChanged = try held.feed.poll()
            } catch {
                self.state.withLock { $0.failure = error.message }
                self.changes.increment()
                return nil
            }
            let (layers, time, waits) = (held.feed.layers, held.feed.completeTime, held.feed.waitsForCheckpoint)
            self.state.withLock { state in
                if hasChanged { state.next = layers }
                if !waits || !state.hasCheckpoints { self.publish(&state) }
                state.completeTime = time
            }
            return hasChanged
        }
    }

    private func publish(_ state: inout State) {
        guard let layers = state.next.take() else { return }
        state.layers = layers
        self.changes.increment()
    }

    func noteCheckpoint() {
        self.state.withLock { state in
            state.hasCheckpoints = true
            self.publish(&state)
        }
    }

    func layers() throws(EvaluationError.Code) -> [LookupTable] {
        if self.thread == nil {
            while self.poll() == true {}
            self.changes.increment()
        }
        let state: State = self.state.withLock { $0 }
        if let failure = state.failure { throw .lookupFailed(message: failure) }
        return state.layers
    }

    func wait(for time: Int64) throws(EvaluationError.Code) -> Int64 {
        guard self.thread != nil else { return .max }
        let (clock, pause) = (SystemMonotonicClock(), Wakeup())
        let (now, start) = (SystemWallClock().millisecondsSince1970, clock.now)
        // A record from a wrong clock must not wait for its time, nor for a new confirmation.
        let target: Int64 = time <= now + Self.skewMilliseconds ? time : now - Self.skewMilliseconds
        while true {
            let (reached, failure) = self.state.withLock { ($0.completeTime, $0.failure) }
            if let failure { throw .lookupFailed(message: failure) }
            if reached >= target { return reached }
            guard clock.now - start < Self.waitLimit else {
                throw .lookupFailed(
                    message: "cannot confirm that the table from \(self.summary) is current; check that it is reachable"
                )
            }
            pause.wait(milliseconds: Self.checkMilliseconds)
        }
    }

    /// How far a record's time may be ahead of the clock for a lookup to wait until then.
    private static let skewMilliseconds: Int64 = 1_000
}
