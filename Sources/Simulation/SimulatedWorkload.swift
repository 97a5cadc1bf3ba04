package import CoreTypes

/// What a client asks of a simulated group.
package enum SimulatedRequest: Hashable, Sendable {
    /// Answered from all that was committed before.
    case read([UInt8])
    /// Answered from what the asked node has, however old that is.
    case look([UInt8])
    /// Goes into the log: more often than once where an answer is lost.
    case command([UInt8])
}

/// The state machine of a simulated group, with what its service does on a node.
package protocol SimulatedMachine: Sendable {
    /// Applies an entry and returns what its proposer is told; `command` is nil for entries that only count.
    mutating func apply(_ command: [UInt8]?, at index: LogIndex) -> [UInt8]
    func answer(_ query: [UInt8]) -> [UInt8]

    /// The whole state: equal bytes for equal states.
    var encoded: [UInt8] { get }

    /// Takes what `encoded` gave; false for anything else.
    mutating func restore(_ bytes: [UInt8]) -> Bool

    /// Some time has passed on this node, whose clock shows `now` milliseconds; each has its own origin and pace.
    ///
    /// - Returns: A command for the log; ``ended(_:)`` says what came of it.
    mutating func tick(isLeader: Bool, now: Int64) -> [UInt8]?

    /// Gives the wall clocks of the voters before a tick, by node; a voter that is down has none.
    mutating func read(clocks: [UInt32: Int64], of voters: [UInt32], on node: UInt32)

    /// `answer`: What the command of ``tick(isLeader:now:)`` was told; nil where nobody knows.
    mutating func ended(_ answer: [UInt8]?)
}

extension SimulatedMachine {
    package mutating func tick(isLeader: Bool, now: Int64) -> [UInt8]? { nil }
    package mutating func read(clocks: [UInt32: Int64], of voters: [UInt32], on node: UInt32) {}
    package mutating func ended(_ answer: [UInt8]?) {}
}

/// The clients of a simulated group: what they ask, and whether the answers can be true.
///
/// A client has one operation at a time, of one request or several.
package protocol SimulatedWorkload: Sendable {
    func makeMachine() -> any SimulatedMachine

    /// A client begins an operation.
    mutating func begin(_ client: Int, at now: Int64) -> SimulatedRequest

    /// A client is answered.
    ///
    /// - Returns: The next request of the same operation; nil where it is over.
    mutating func take(_ answer: [UInt8], by client: Int, at now: Int64) -> SimulatedRequest?

    /// A client doesn't wait for its answer any longer: the operation may have happened, and may happen yet.
    mutating func giveUp(_ client: Int, at now: Int64)

    /// Judges all answers; `machine` has everything that was committed.
    func verdict(_ machine: any SimulatedMachine) -> WorkloadVerdict

    /// How often the rare things happened.
    var coverage: [(name: String, count: Int)] { get }

    /// Differs where clients saw anything else.
    var digest: UInt64 { get }
}

package enum WorkloadVerdict: Hashable, Sendable {
    case right
    case wrong(String)
    /// The search for an order was given up.
    case unknown
}

/// A service whose state machine and clients can be simulated.
package struct SimulatedService: Sendable {
    package let name: String

    /// Names of the bugs that can be planted in it; those of Raft have others.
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

    /// Registers that are read, written, and compared and set.
    package static let registers = SimulatedService(name: "registers", bugs: []) { swarm, _ in
        RegisterWorkload(swarm)
    }
}
