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
            var free = self.slots
            for (job, nodes) in self.workers {
                // The log lists the program's node first, followed by the nodes of additional workers.
                let others = self.own[job] == nil ? nodes[...] : nodes.dropFirst()
                for node in others { free[node, default: 0] -= 1 }
            }
            for case let node? in self.own.values { free[node, default: 0] -= 1 }
            let full = self.capacities.filter { self.slots[$0, default: 0] - free[$0, default: 0] >= $1 }
            self.free = FreeSlots(free, lackingMemory: Set(full.keys))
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
