internal import ActorsCore
internal import DataCore
internal import Engine

/// The transient actors of a simulation, which all run in one shard of the production implementation.
///
/// Messages arrive in any order that preserves per-sender FIFO order. Other actors continue while a clause waits for a
/// commit.
final class SimulatedTransients {
    /// A message in flight.
    struct Sent {
        let message: TransientMessage
        let signal: Signal?

        /// The transient actor that sent the message, or nil if it came from the log, a timer or a supervisor.
        ///
        /// Messages from those sources stay in order.
        let sender: TransientID?

        /// The sender's name in the trace, or nil for a timer or if no trace is recorded.
        let author: String?
    }

    /// A transaction that a clause has submitted to the log but that has not yet committed.
    struct Commit {
        let ticket: Int64
        let transaction: DataTransaction
        let actor: TransientID?
    }

    var actors: TransientActors
    var commits: [Commit] = []
    private(set) var types: [ActorType]
    private(set) var messages: [Sent] = []
    let program: String
    private var compiled: CompiledActors
    private let limits: MachineLimits
    private let seed: UInt64

    init(_ actors: CompiledActors, of program: String, limits: MachineLimits, seed: UInt64) {
        self.actors = TransientActors(actors, ActorShard.Setting(program: program, limits: limits), seed: seed) {
            false
        }
        self.types = actors.types
        (self.program, self.compiled, self.limits, self.seed) = (program, actors, limits, seed)
    }

    /// Returns the empty actor system that replaces this one after a node crash.
    func makeSuccessor() -> SimulatedTransients {
        SimulatedTransients(self.compiled, of: self.program, limits: self.limits, seed: self.seed &+ 1)
    }

    func use(_ actors: CompiledActors) {
        self.actors.take(.actors(actors))
        (self.compiled, self.types) = (actors, actors.types)
    }

    /// The number of possible next events.
    ///
    /// Commits are numbered first, then messages.
    var choiceCount: Int { self.commits.count + self.choices.count }

    /// The indices of the messages that are eligible for delivery next.
    var choices: [Int] {
        var blocked: Set<Pair> = []
        // In a real system, messages to an actor are held until it has been spawned.
        var unborn: Set<TransientID> = []
        return self.messages.indices.filter { place in
            let (sent, receiver) = (self.messages[place], self.messages[place].message.receiver)
            let isFirst = blocked.insert(Pair(sender: sent.sender, receiver: receiver)).inserted
            if case .message(.spawn, _)? = sent.signal { return unborn.insert(receiver).inserted && isFirst }
            guard self.actors.isHeld(receiver) else { return isFirst && !unborn.contains(receiver) }
            if case .probe? = sent.signal { return true }
            if case .withdrawal? = sent.signal { return true }
            return sent.signal?.request.map { self.actors.isWaiting(receiver, for: $0) } ?? false
        }
    }

    private struct Pair: Hashable {
        let sender: TransientID?
        let receiver: TransientID
    }

    /// Moves requests into the backlogs of their blocked receivers, so that deadlock probes can find them.
    func enqueueRequests() {
        var blocked: Set<Pair> = []
        self.messages = self.messages.filter { sent in
            let pair = Pair(sender: sent.sender, receiver: sent.message.receiver)
            guard sent.signal?.ownRequest != nil, self.actors.isHeld(pair.receiver), !blocked.contains(pair) else {
                blocked.insert(pair)
                return true
            }
            self.actors.deliver(sent.message)
            return false
        }
    }

    func remove(at place: Int) -> Sent { self.messages.remove(at: place) }

    /// Marks the shard's outgoing messages as in flight and returns them.
    func collect(from sender: TransientID? = nil, called author: String?) -> [Sent] {
        let new = self.actors.takeMessages().map {
            Sent(message: $0, signal: Signal($0, typeCount: self.types.count), sender: sender, author: author)
        }
        self.messages += new
        return new
    }

    func address(of actor: TransientID) -> ActorAddress { actor.address(of: self.program, self.types) }

    /// Returns an actor's state, or nil if the actor is durable or does not exist.
    func state(of address: ActorAddress) -> [UInt8]? {
        TransientID(address, of: self.program, self.types).flatMap { self.actors.state(of: $0) }
    }
}
