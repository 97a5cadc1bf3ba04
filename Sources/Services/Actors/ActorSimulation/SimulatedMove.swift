internal import CoreTypes
internal import Linearizability

/// What hosts of actors do, and what happens to them: a schedule is a list of these.
///
/// A move that isn't possible when its turn comes is passed over, so that each part of a schedule is one as well.
package enum SimulatedMove: Hashable, Sendable {
    /// The top level of the program goes on, where it doesn't wait.
    case program
    /// A host hears of so many more changes, and of who is up.
    case hear(host: Int, count: Int)
    /// A host gives a message to one of the actors whose turn it is; `isUnheard`: It never learns what came of it.
    case work(host: Int, choice: Int, isUnheard: Bool)
    /// An actor that isn't durable gets one of the letters that may come next, or what came of its commit.
    case deliver(choice: Int)
    /// The node of all such actors is lost, and begins again.
    case loseMemory
    case stop(host: Int)
    case start(host: Int)
    /// Time passes until something is due.
    case pass
}

/// Everything that a run depends on.
package struct SimulatedSchedule: Hashable, Sendable {
    package let seed: UInt64
    package var hostCount: Int

    /// Then everybody does what is next, one after the other; nil: all moves are drawn from the seed.
    package var moves: [SimulatedMove]?

    /// Whether ``SimulatedMove/loseMemory`` is drawn: most programs don't mean to outlast that.
    package var losesMemory = false

    package static let hostsLimit = 3

    package init(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        self.seed = seed
        self.hostCount = 1 + random.next(in: 0..<Self.hostsLimit)
    }

    /// A schedule in which nothing disturbs: one host, and one thing after the other.
    package static let calm: SimulatedSchedule = {
        var schedule = SimulatedSchedule(seed: 0)
        schedule.hostCount = 1
        schedule.moves = []
        return schedule
    }()

    /// A shorter schedule that fails as well, with fewer hosts where that is enough.
    ///
    /// - Parameters:
    ///   - moves: Those of a run that failed.
    ///   - tryLimit: Runs that are spent at most.
    ///   - fails: Runs a schedule, and says whether the same went wrong.
    /// - Returns: The shortest that was found.
    package func shortened(
        _ moves: [SimulatedMove],
        tryLimit: Int,
        fails: (SimulatedSchedule) -> Bool
    ) -> SimulatedSchedule {
        var schedule = self
        schedule.moves = moves
        for count in 1..<max(self.hostCount, 2) where count < self.hostCount {
            var smaller = schedule
            smaller.hostCount = count
            guard fails(smaller) else { continue }
            schedule = smaller
            break
        }
        var reduction = ListReduction(tryLimit: tryLimit)
        schedule.moves = reduction.reduce(moves) { part in
            var shorter = schedule
            shorter.moves = part
            return fails(shorter)
        }
        return schedule
    }
}

/// How unkind the world of a seed is.
///
/// All of it is drawn, as a fixed mix tests one world only.
struct Mischief {
    /// In a hundred moves.
    private let programPercent: Int
    private let passPercent: Int
    private let stopPercent: Int

    /// In a hundred looks, those that don't show all; in a hundred outcomes, those that are lost.
    private let delayPercent: Int
    private let unheardPercent: Int
    private var random: SplitMix64

    /// Draws until the memory is lost; nil: it isn't, or was.
    private var lossCountdown: Int?

    init(_ schedule: SimulatedSchedule) {
        var random = SplitMix64(seed: ~schedule.seed)
        func pick(_ choices: [Int]) -> Int { choices[random.next(in: 0..<choices.count)] }
        self.programPercent = pick([3, 15, 40, 70])
        self.passPercent = pick([0, 2, 10])
        self.stopPercent = schedule.hostCount > 1 ? pick([0, 0, 2, 8]) : 0
        self.delayPercent = pick([0, 30, 80])
        self.unheardPercent = pick([0, 0, 10])
        if schedule.losesMemory {
            let longest = pick([10, 40, 200, 1_000])
            self.lossCountdown = random.next(in: 0..<longest)
        }
        self.random = random
    }

    /// `turnCounts`: For each host how many actors could go on; nil where it is down.
    ///
    /// `letterCount`: The choices among letters and commits of actors that aren't durable.
    mutating func next(_ turnCounts: [Int?], _ letterCount: Int, isProgramWaiting: Bool) -> SimulatedMove {
        self.lossCountdown? -= 1
        if self.lossCountdown == -1 {
            self.lossCountdown = nil
            return .loseMemory
        }
        let number = self.random.next(in: (isProgramWaiting ? self.programPercent : 0)..<100)
        var limit = self.programPercent
        if number < limit { return .program }
        if letterCount > 0, self.random.chance(percent: 50) {
            return .deliver(choice: self.random.next(in: 0..<letterCount))
        }
        let host = self.random.next(in: 0..<turnCounts.count)
        guard let turnCount = turnCounts[host] else { return .start(host: host) }
        limit += self.passPercent
        if number < limit { return .pass }
        limit += self.stopPercent
        if number < limit { return .stop(host: host) }
        guard turnCount > 0, self.random.chance(percent: 70) else {
            let isLate = self.random.chance(percent: self.delayPercent)
            return .hear(host: host, count: isLate ? self.random.next(in: 1..<5) : .max)
        }
        let choice = self.random.next(in: 0..<turnCount)
        return .work(host: host, choice: choice, isUnheard: self.random.chance(percent: self.unheardPercent))
    }
}
