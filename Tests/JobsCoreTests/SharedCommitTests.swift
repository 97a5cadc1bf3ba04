import CoreTypes
import JobsCore
import SeedKit
import Testing

@Suite struct SharedCommitTests {
    @Test(arguments: Seeds.first(40))
    func `each partition has its records once and in order after any losses`(seed: UInt64) {
        var world = WritersWorld(seed: seed)

        world.run()

        #expect(world.problem == nil, "seed \(seed): \(world.problem ?? "")")
    }

    /// Ensures that the invariants do not hold vacuously.
    @Test func `the simulations include every kind of fault`() {
        var events: Set<WritersWorld.Event> = []

        for seed in 0..<UInt64(10) {
            var world = WritersWorld(seed: seed)
            world.run()
            events.formUnion(world.events)
        }

        #expect(events == Set(WritersWorld.Event.allCases))
    }

    @Test func `a failed attempt reports its permanent error when all writers have answered`() {
        var commit = SharedCommit(writers: 0..<4, hasWorkers: true)
        _ = commit.step(.begin)

        #expect(commit.step(.failed(writer: 1, isPermanent: false)).isEmpty)
        #expect(commit.step(.failed(writer: 3, isPermanent: true)).isEmpty)
        #expect(commit.step(.succeeded(writer: 2)) == [.fail(writer: 3)])
    }

    @Test func `a manager runs only a few writers of an earlier run at a time`() {
        var commit = SharedCommit(writers: 0..<64, hasWorkers: false)

        #expect(commit.step(.begin) == (1...8).map { .order(writer: $0) })
        #expect(commit.step(.succeeded(writer: 4)) == [.order(writer: 9)])
    }
}
