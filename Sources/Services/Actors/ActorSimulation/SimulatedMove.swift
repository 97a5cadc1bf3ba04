internal import CoreTypes
internal import Linearizability

/// One step of a simulation schedule, which is either an action of an actor host or an injected fault.
///
/// A move that is impossible when its turn comes is skipped, so every subsequence of a schedule is also a valid
/// schedule.
package enum SimulatedMove: Hashable, Sendable {
    /// The program's top-level code continues, unless it is blocked.
    case program
    /// A host receives up to `count` more log entries and learns which hosts are up.
    case hear(host: Int, count: Int)
    /// A host delivers a message to one of its ready actors.
    ///
    /// If `isOutcomeLost` is true, the host never learns the outcome.
    case work(host: Int, choice: Int, isOutcomeLost: Bool)
    /// A transient actor receives one of its deliverable messages or the outcome of its commit.
    case deliver(choice: Int)
    /// The node that hosts all transient actors crashes and restarts.
    case loseMemory
    case stop(host: Int)
    case start(host: Int)
    /// Time advances to the next deadline.
    case pass
}

/// All the inputs that determine a simulation run.
package struct SimulatedSchedule: Hashable, Sendable {
    package let seed: UInt64
    package var hostCount: Int

    /// The moves to replay before the run continues without faults, or nil to draw all moves from the seed.
    package var moves: [SimulatedMove]?

    /// Whether the schedule may include ``SimulatedMove/loseMemory``, a crash that destroys all transient actors.
    ///
    /// Most programs are not designed to survive it.
    package var losesMemory = false

    package static let hostsLimit = 3

    package init(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        self.seed = seed
        self.hostCount = 1 + random.next(in: 0..<Self.hostsLimit)
    }

    /// A schedule without faults, in which one host handles events in order.
    package static let calm: SimulatedSchedule = {
        var schedule = SimulatedSchedule(seed: 0)
        schedule.hostCount = 1
        schedule.moves = []
        return schedule
    }()

    /// Searches for a shorter schedule that also fails, with fewer hosts if possible.
    ///
    /// - Parameters:
    ///   - moves: The moves of a failed run.
    ///   - tryLimit: The maximum number of runs to try.
    ///   - fails: Runs a schedule and returns whether the same failure occurred.
    /// - Returns: The shortest schedule found.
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

/// A generator of random moves and faults for one seed.
///
/// The fault rates are also drawn from the seed, because a fixed mix would test only one failure pattern.
struct FaultGenerator {
    /// The percentage of moves that run the program's top-level code.
    ///
    /// `passPercent` is the percentage that advance time, and `stopPercent` is the percentage that stop a host.
    private let programPercent: Int
    private let passPercent: Int
    private let stopPercent: Int

    /// The percentage of log scans that see only some of the new entries.
    ///
    /// `lostOutcomePercent` is the percentage of commits whose acknowledgement is lost.
    private let delayPercent: Int
    private let lostOutcomePercent: Int
    private var random: SplitMix64

    /// The number of random moves left before the transient actors' node crashes, or nil if no crash is planned or it
    /// has already happened.
    private var lossCountdown: Int?

    init(_ schedule: SimulatedSchedule) {
        var random = SplitMix64(seed: ~schedule.seed)
        func pick(_ choices: [Int]) -> Int { choices[random.next(in: 0..<choices.count)] }
        self.programPercent = pick([3, 15, 40, 70])
        self.passPercent = pick([0, 2, 10])
        self.stopPercent = schedule.hostCount > 1 ? pick([0, 0, 2, 8]) : 0
        self.delayPercent = pick([0, 30, 80])
        self.lostOutcomePercent = pick([0, 0, 10])
        if schedule.losesMemory {
            let longest = pick([10, 40, 200, 1_000])
            self.lossCountdown = random.next(in: 0..<longest)
        }
        self.random = random
    }

    /// Generates the next random move.
    ///
    /// `turnCounts` holds the number of ready actors for each host, or nil for a host that is down. `messageCount` is
    /// the
    /// number of deliverable messages and commits of transient actors.
    mutating func next(_ turnCounts: [Int?], _ messageCount: Int, isProgramWaiting: Bool) -> SimulatedMove {
        self.lossCountdown? -= 1
        if self.lossCountdown == -1 {
            self.lossCountdown = nil
            return .loseMemory
        }
        let number = self.random.next(in: (isProgramWaiting ? self.programPercent : 0)..<100)
        var limit = self.programPercent
        if number < limit { return .program }
        if messageCount > 0, self.random.chance(percent: 50) {
            return .deliver(choice: self.random.next(in: 0..<messageCount))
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
        return .work(host: host, choice: choice, isOutcomeLost: self.random.chance(percent: self.lostOutcomePercent))
    }
}
