import CoreTypes
import RaftCore
import Testing

@testable import Simulation

/// Tests of whole Raft groups in a simulation that is generated from a seed.
@Suite struct RaftSimulationTests {
    @Test(arguments: 0..<UInt64(24))
    func `a group is safe during faults and makes progress after them`(seed: UInt64) {
        let run = RaftSimulationResult.run(seed: seed)

        #expect(run.violation == nil, "replay with: make simulate-raft SEED=\(seed)")
        #expect(run.coverage.operationsDone > 0)
    }

    @Test(arguments: [3, 11, 19] as [UInt64])
    func `a seed gives the same run twice`(seed: UInt64) {
        let first = RaftSimulationResult.run(seed: seed)
        let second = RaftSimulationResult.run(seed: seed)

        #expect(first.digest == second.digest)
        #expect(first.coverage == second.coverage)
    }

    @Test func `different seeds give different runs`() {
        let digests = Set((100..<106).map { RaftSimulationResult.run(seed: $0).digest })

        #expect(digests.count == 6)
    }

    /// A code path that no seed reaches is not tested.
    @Test func `the seeds cover every rare event`() {
        var counts: [String: Int] = [:]
        for seed in 360..<UInt64(480) {
            for (name, count) in RaftSimulationResult.run(seed: seed).coverage.all { counts[name, default: 0] += count }
        }

        for (name, count) in counts { #expect(count > 0, "\(name) never happened") }
    }

    /// A few seeds find these three bugs, so every test run shows that the checkers work.
    ///
    /// The mutant hunt covers all bugs.
    @Test(arguments: ["quorum-of-unsorted", "probe-counts-as-match", "fresh-leader-reads"])
    func `a planted bug is found by random simulation`(name: String) {
        let hunt = MutantHunt.hunt(name, seeds: 0..<60)

        #expect(hunt.run != nil, "\(hunt)")
    }
}

@Suite struct FaultScheduleTests {
    @Test(arguments: 0..<UInt64(20))
    func `a schedule round-trips through its text`(seed: UInt64) throws {
        let schedule = FaultSchedule(drawnFrom: seed, for: Swarm(seed: seed), bugs: ["quorum-of-unsorted"])

        #expect(try FaultSchedule(parsing: schedule.text) == schedule)
    }

    @Test(arguments: [
        ("", 1), ("weir fault schedule 1\n12 crash 1 5", 2), ("weir fault schedule 1\nseed 1\n12 explode 1", 3),
        ("weir fault schedule 1\nseed 1\n-3 ring", 3), ("weir fault schedule 1\nseed 1\nelection-x+3 ring", 3),
    ])
    func `an invalid schedule is rejected with the line number`(text: String, line: Int) {
        let error = #expect(throws: FaultScheduleError.self) { try FaultSchedule(parsing: text) }

        #expect(error?.line == line)
    }

    @Test func `a parsed schedule replays the run`() throws {
        let run = RaftSimulationResult.run(seed: 5)

        let replayed = RaftSimulationResult.run(try FaultSchedule(parsing: run.schedule.text))

        #expect(replayed.digest == run.digest)
    }

    @Test func `a failing schedule shrinks and still violates the same invariant`() throws {
        let failed = try #require(MutantHunt.hunt("probe-counts-as-match", seeds: 0..<60).run)
        var shrinker = ScheduleShrinker()
        shrinker.runLimit = 40

        let smaller = shrinker.shrink(failed)

        #expect(smaller.faults.count < failed.schedule.faults.count)
        #expect(RaftSimulationResult.run(smaller).violation?.invariant == failed.violation?.invariant)
        #expect(shrinker.runCount <= 40)
    }
}
