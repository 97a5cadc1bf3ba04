import DataCore
import DataService
import EventLoops
import Locks
import NIOCore

/// An observer of the store that wakes waiting requests when their row or queue changes.
///
/// Isolation: any thread.
final class DataWatch: DataFollower {
    /// A registration for a request that is waiting for a row or queue to change.
    final class Ticket: Sendable {
        private struct State {
            /// Whether a change occurred that the waiter has not yet consumed.
            var isRung = false
            var continuation: CheckedContinuation<Void, Never>?
        }

        fileprivate let key: DataKey
        private let state = Mutex(State())

        fileprivate init(_ key: DataKey) { self.key = key }

        fileprivate var isRung: Bool { self.state.withLock { $0.isRung } }

        /// Signals a change.
        ///
        /// Returns false if an earlier signal has not been consumed yet.
        @discardableResult fileprivate func ring() -> Bool {
            let (continuation, isNew) = self.state.withLock { state in
                let isNew = !state.isRung
                let continuation = state.continuation.take()
                state.isRung = continuation == nil
                return (continuation, isNew)
            }
            continuation?.resume()
            return isNew
        }

        /// Waits until there has been a change since the last call, or until the timeout expires.
        func change(milliseconds: Int64) async {
            let timer = Loops.shared.scheduleTask(in: .milliseconds(milliseconds)) {
                self.ring()
            }
            defer { timer.cancel() }
            await withCheckedContinuation { continuation in
                let isRung = self.state.withLock { state in
                    let isRung = state.isRung
                    state.isRung = false
                    if !isRung { state.continuation = continuation }
                    return isRung
                }
                if isRung { continuation.resume() }
            }
        }
    }

    private struct State {
        var tickets: [DataKey: [Ticket]] = [:]

        /// The version of the latest log entry whose changes have been signalled, or 0 if this node has no replica.
        var seen: UInt64 = 0
        var places: DataPlaces?
    }

    private let state = Mutex(State())

    /// The interval at which waiters poll.
    ///
    /// On a node without a replica, a change may be signalled late or not at all.
    var pollMilliseconds: Int64 { self.state.withLock { $0.seen == 0 } ? 100 : 1_000 }

    /// The assignment of data to nodes, or nil if this node has no replica.
    var places: DataPlaces? { self.state.withLock { $0.places } }

    /// Registers a waiter for the given key.
    ///
    /// Call this before checking whether the awaited data already exists, so that no change is missed.
    func begin(_ key: DataKey) -> Ticket {
        let ticket = Ticket(key)
        self.state.withLock { $0.tickets[key, default: []].append(ticket) }
        return ticket
    }

    func end(_ ticket: Ticket) {
        let others = self.state.withLock { state in
            state.tickets[ticket.key]?.removeAll { $0 === ticket }
            if state.tickets[ticket.key]?.isEmpty == true { state.tickets[ticket.key] = nil }
            return state.tickets[ticket.key] ?? []
        }
        // Pass an unconsumed signal on to the next waiter.
        if ticket.isRung { Self.ringNext(of: others) }
    }

    func changed(_ store: DataStore, _ places: DataPlaces) {
        let (changes, tickets) = self.state.withLock { state in
            let changes = state.tickets.isEmpty ? [] : store.changes.after(state.seen)
            state.seen = store.changes.newest
            state.places = places
            return (changes, state.tickets)
        }
        guard let changes else {
            for ticket in tickets.values.joined() { ticket.ring() }
            return
        }
        for change in changes {
            switch change {
            case .row(let key): for ticket in tickets[key] ?? [] { ticket.ring() }
            case .queue(let key): Self.ringNext(of: tickets[key] ?? [])
            }
        }
    }

    /// Wakes one waiter, because only one of them can receive a queue item.
    private static func ringNext(of tickets: [Ticket]) { _ = tickets.first { $0.ring() } }
}
