internal import ActorsCore
internal import DataCore
internal import Engine

/// The actors of a simulation that aren't durable: one real lane, whose letters come in any order that keeps that of each sender.
///
/// Other actors go on while a clause waits for the log.
final class SimulatedTransients {
    /// A letter that is under way.
    struct Sent {
        let letter: TransientLetter
        let signal: Signal?

        /// The actor in memory that has sent it; nil for the log, timers and supervisors, whose letters keep their order.
        let sender: TransientID?

        /// Who has sent it, as the story names it; nil for a timer, and where no story is told.
        let author: String?
    }

    /// What a clause has done with exact data, on its way to the log.
    struct Commit {
        let ticket: Int64
        let transaction: DataTransaction
        let actor: TransientID?
    }

    var actors: TransientActors
    var commits: [Commit] = []
    private(set) var types: [ActorType]
    private(set) var letters: [Sent] = []
    let program: String
    private var compiled: CompiledActors
    private let limits: MachineLimits
    private let seed: UInt64

    init(_ actors: CompiledActors, of program: String, limits: MachineLimits, seed: UInt64) {
        self.actors = TransientActors(actors, ActorLane.Setting(program: program, limits: limits), seed: seed) { false }
        self.types = actors.types
        (self.program, self.compiled, self.limits, self.seed) = (program, actors, limits, seed)
    }

    /// The same node with an empty memory.
    func makeSuccessor() -> SimulatedTransients {
        SimulatedTransients(self.compiled, of: self.program, limits: self.limits, seed: self.seed &+ 1)
    }

    func use(_ actors: CompiledActors) {
        self.actors.take(.actors(actors))
        (self.compiled, self.types) = (actors, actors.types)
    }

    /// What can happen next: the commits, then the letters.
    var choiceCount: Int { self.commits.count + self.choices.count }

    /// The places of the letters that can come next.
    var choices: [Int] {
        var blocked: Set<Pair> = []
        // Real letters wait for an actor that is being spawned.
        var unborn: Set<TransientID> = []
        return self.letters.indices.filter { place in
            let (sent, receiver) = (self.letters[place], self.letters[place].letter.receiver)
            let isFirst = blocked.insert(Pair(sender: sent.sender, receiver: receiver)).inserted
            if case .letter(.spawn, _)? = sent.signal { return unborn.insert(receiver).inserted && isFirst }
            guard self.actors.isHeld(receiver) else { return isFirst && !unborn.contains(receiver) }
            if case .probe? = sent.signal { return true }
            if case .withdrawal? = sent.signal { return true }
            return sent.signal?.question.map { self.actors.isWaiting(receiver, for: $0) } ?? false
        }
    }

    private struct Pair: Hashable {
        let sender: TransientID?
        let receiver: TransientID
    }

    /// Puts questions behind the clauses that hold them up, where probes look for them.
    func lineUpQuestions() {
        var blocked: Set<Pair> = []
        self.letters = self.letters.filter { sent in
            let pair = Pair(sender: sent.sender, receiver: sent.letter.receiver)
            guard sent.signal?.ownQuestion != nil, self.actors.isHeld(pair.receiver), !blocked.contains(pair) else {
                blocked.insert(pair)
                return true
            }
            self.actors.deliver(sent.letter)
            return false
        }
    }

    func remove(at place: Int) -> Sent { self.letters.remove(at: place) }

    /// Puts what the lane has on its way.
    func collect(from sender: TransientID? = nil, called author: String?) -> [Sent] {
        let new = self.actors.takeLetters().map {
            Sent(letter: $0, signal: Signal($0, typeCount: self.types.count), sender: sender, author: author)
        }
        self.letters += new
        return new
    }

    func address(of actor: TransientID) -> ActorAddress { actor.address(of: self.program, self.types) }

    /// Nil for an actor that is durable, or isn't there.
    func state(of address: ActorAddress) -> [UInt8]? {
        TransientID(address, of: self.program, self.types).flatMap { self.actors.state(of: $0) }
    }
}
