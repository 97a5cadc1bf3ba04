import SeedKit
import Testing

/// The supervisor's decisions, applied to real directories of shares on simulated disks.
@Suite struct ShareSimulationTests {
    /// The next test checks the first three seeds.
    @Test(arguments: Array(Seeds.first(6).dropFirst(3)))
    func `the logged checkpoint is restored whole after any losses, and no obsolete file remains`(seed: UInt64) throws {
        var world = SharingWorld(seed: seed)

        try world.run()

        #expect(world.problem == nil, "seed \(seed): \(world.problem ?? "")")
    }

    /// Ensures that the invariants do not hold vacuously.
    @Test func `the simulations include every kind of fault`() throws {
        var events: Set<SharingWorld.Event> = []

        for seed in 0..<UInt64(3) {
            var world = SharingWorld(seed: seed)
            try world.run()
            #expect(world.problem == nil, "seed \(seed): \(world.problem ?? "")")
            events.formUnion(world.events)
        }

        #expect(events == Set(SharingWorld.Event.allCases))
    }
}
