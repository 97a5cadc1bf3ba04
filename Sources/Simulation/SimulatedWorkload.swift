package import CoreTypes

/// A client request to a simulated Raft group.
package enum SimulatedRequest: Hashable, Sendable {
    /// A linearizable read, which observes all previously committed writes.
    case read([UInt8])
    /// A read of the receiving node's local state, which may be stale.
    case inspect([UInt8])
    /// A command for the log.
    ///
    /// It may be appended more than once if a response is lost.
    case command([UInt8])
}

/// The state machine of a simulated group, together with the node-local behaviour of its service.
package protocol SimulatedMachine: Sendable {
    /// Applies an entry and returns the result for its proposer.
    ///
    /// `command` is nil for an entry that has no command.
    mutating func apply(_ command: [UInt8]?, at index: LogIndex) -> [UInt8]
    func reply(_ query: [UInt8]) -> [UInt8]

    /// The encoding of the whole state.
    ///
    /// Equal states have equal encodings.
    var encoded: [UInt8] { get }

    /// Restores the state from the output of `encoded`.
    ///
    /// Returns false for any other input.
    mutating func restore(_ bytes: [UInt8]) -> Bool

    /// Handles a timer tick.
    ///
    /// `now` is the node's clock in milliseconds, and each node's clock has its own origin and rate.
    ///
    /// - Returns: A command for the log, if any. Its result is passed to ``ended(_:)``.
    mutating func tick(isLeader: Bool, now: Int64) -> [UInt8]?

    /// Provides the voters' wall-clock readings, keyed by node, before a tick.
    ///
    /// A voter that is down has no entry.
    mutating func read(clocks: [UInt32: Int64], of voters: [UInt32], on node: UInt32)

    /// Receives the result of the command returned by ``tick(isLeader:now:)``, or nil if its outcome is unknown.
    mutating func ended(_ reply: [UInt8]?)
}

extension SimulatedMachine {
    package mutating func tick(isLeader: Bool, now: Int64) -> [UInt8]? { nil }
    package mutating func read(clocks: [UInt32: Int64], of voters: [UInt32], on node: UInt32) {}
    package mutating func ended(_ reply: [UInt8]?) {}
}

/// A workload that generates client requests for a simulated Raft group and checks the responses.
///
/// Each client runs one operation at a time. An operation consists of one or more requests.
package protocol SimulatedWorkload: Sendable {
    func makeMachine() -> any SimulatedMachine

    /// Starts an operation of a client and returns its first request.
    mutating func begin(_ client: Int, at now: Int64) -> SimulatedRequest

    /// Delivers a response to a client.
    ///
    /// - Returns: The next request of the same operation, or nil if the operation is complete.
    mutating func take(_ reply: [UInt8], by client: Int, at now: Int64) -> SimulatedRequest?

    /// Records that a client has stopped waiting for a response.
    ///
    /// The operation may have taken effect, or may still do so.
    mutating func giveUp(_ client: Int, at now: Int64)

    /// Checks the consistency of all responses that the clients received.
    ///
    /// `machine` must have applied all committed entries.
    func verdict(_ machine: any SimulatedMachine) -> WorkloadVerdict

    /// The coverage counters for rare events.
    var coverage: [(name: String, count: Int)] { get }

    /// A digest of everything that the clients observed.
    var digest: UInt64 { get }
}

package enum WorkloadVerdict: Hashable, Sendable {
    case right
    case wrong(String)
    /// The check was inconclusive, because the search for a valid operation order was abandoned.
    case unknown
}

/// A service whose state machine and clients can be simulated.
package struct SimulatedService: Sendable {
    package let name: String

    /// The names of the bugs that can be deliberately injected into the service.
    ///
    /// They are distinct from the names of Raft bugs.
    package let bugs: [String]
    package let makeWorkload: @Sendable (Swarm, _ bugs: Set<String>) -> any SimulatedWorkload

    package init(
        name: String,
        bugs: [String],
        makeWorkload: @escaping @Sendable (Swarm, _ bugs: Set<String>) -> any SimulatedWorkload
    ) {
        self.name = name
        self.bugs = bugs
        self.makeWorkload = makeWorkload
    }

    /// A service that provides registers with read, write and compare-and-set operations.
    package static let registers = SimulatedService(name: "registers", bugs: []) { swarm, _ in
        RegisterWorkload(swarm)
    }
}
