import CoreTypes

/// A request to a replicated group.
package enum GroupRequest: Hashable, Sendable {
    /// A command that is replicated and then applied.
    case command([UInt8])
    /// A read-only query whose reply reflects all writes committed before the query arrived.
    case query([UInt8])
}

/// A request that is being routed to the leader of its group.
struct Call {
    enum Caller {
        case local(CheckedContinuation<Result<[UInt8], ClusterError>, Never>)
        /// A blocked thread, with the completion handler to call on the event loop.
        case thread(@Sendable (Result<[UInt8], ClusterError>) -> Void)
        /// A remote node, with the call number that it assigned.
        case node(ReplicaID, number: UInt64)
    }

    enum Place: Equatable {
        /// The call is waiting for a leader to be discovered.
        case waiting
        /// The call was submitted to the local replica.
        case here
        case sent(to: ReplicaID)
    }

    let group: String
    let request: GroupRequest
    let caller: Caller
    let deadline: Int64

    /// Whether the call may reach the leader through a third node.
    let allowsRelay: Bool
    var place = Place.waiting

    /// The current leader, as reported by a node that is not the leader.
    var hint: ReplicaID?
}

/// The pending calls, numbered in order of arrival.
struct CallTable {
    private(set) var calls: [UInt64: Call] = [:]
    private var lastNumber: UInt64

    /// A lower bound on the deadlines of all calls.
    private var firstDeadline = Int64.max

    /// The IDs of the calls that are waiting for a leader to be discovered.
    var waiting: [UInt64] = []

    /// Creates a table.
    ///
    /// `start` must be random, so that a late reply to a call made before a restart cannot match a new call.
    init(start: UInt64) { self.lastNumber = start >> 2 }

    var count: Int { self.calls.count }

    subscript(number: UInt64) -> Call? { self.calls[number] }

    mutating func add(_ call: Call) -> UInt64 {
        self.lastNumber += 1
        self.calls[self.lastNumber] = call
        self.firstDeadline = min(self.firstDeadline, call.deadline)
        return self.lastNumber
    }

    mutating func remove(_ number: UInt64) -> Call? { self.calls.removeValue(forKey: number) }

    mutating func place(_ number: UInt64, _ place: Call.Place) { self.calls[number]?.place = place }

    mutating func hint(_ number: UInt64, _ leader: ReplicaID?) { self.calls[number]?.hint = leader }

    /// Returns the IDs of the matching calls in order of arrival.
    func numbers(where isWanted: (Call) -> Bool) -> [UInt64] {
        self.calls.filter { isWanted($0.value) }.keys.sorted()
    }

    /// Returns the calls that have timed out.
    ///
    /// This is called often, so it scans the table only if the earliest deadline has passed.
    mutating func overdue(at now: Int64) -> [UInt64] {
        guard self.firstDeadline <= now else { return [] }
        self.firstDeadline = .max
        var numbers: [UInt64] = []
        for (number, call) in self.calls {
            if call.deadline <= now {
                numbers.append(number)
            } else {
                self.firstDeadline = min(self.firstDeadline, call.deadline)
            }
        }
        return numbers.sorted()
    }
}

/// The commands and queries that have arrived for a group's replica since its last step.
struct CallBatch {
    var commands: [(number: UInt64, command: [UInt8])] = []
    var queries: [UInt64] = []
}

/// A caller that is waiting for a group's state to change.
struct ChangeWaiter {
    let group: String
    let deadline: Int64
    let continuation: CheckedContinuation<Void, Never>
}
