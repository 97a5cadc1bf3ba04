internal import CoreTypes
internal import JobsCore
internal import Locks

/// The placement of stream workers on nodes.
///
/// It combines the placements in the log with those of locally managed streams, which apply immediately.
///
/// Isolation: any thread.
final class StreamPlacements: Sendable {
    private struct State {
        var slots: [ReplicaID: Int] = [:]

        /// The number of workers for which each node has memory.
        var capacities: [ReplicaID: Int] = [:]

        /// The nodes of each job's workers, as recorded in the log.
        var workers: [UInt64: [ReplicaID]] = [:]

        /// The node of each locally managed stream.
        ///
        /// A nil value means that the stream currently has no node.
        var own: [UInt64: ReplicaID?] = [:]
        var free = FreeSlots()

        mutating func count() {
            self.free = FreeSlots(slots: self.slots, capacities: self.capacities, workers: self.workers, own: self.own)
        }
    }

    private let state = Mutex(State())

    /// The number of streaming jobs that this node manages.
    var managedCount: Int { self.state.withLock { $0.own.count } }

    func note(slots: [ReplicaID: Int], capacities: [ReplicaID: Int], workers: [UInt64: [ReplicaID]]) {
        self.state.withLock { state in
            guard state.slots != slots || state.capacities != capacities || state.workers != workers else { return }
            (state.slots, state.capacities, state.workers) = (slots, capacities, workers)
            state.count()
        }
    }

    /// Calls `body` under a lock to choose a job's node, so that the next job's placement takes the choice into
    /// account.
    ///
    /// `body` returns a result for the caller and the chosen node, or nil for none.
    func choose<Result: Sendable>(_ job: UInt64, _ body: (FreeSlots) -> (Result, ReplicaID?)) -> Result {
        self.state.withLock { state in
            let (result, place) = body(state.free)
            if state.own[job] != .some(place) {
                state.own[job] = .some(place)
                state.count()
            }
            return result
        }
    }

    func forget(_ job: UInt64) {
        self.state.withLock { state in
            state.own[job] = nil
            state.count()
        }
    }
}
