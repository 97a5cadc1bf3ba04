/// The result of a mutation test, which searches for a deliberately injected bug by random simulation alone.
///
/// It includes the number of seeds that were needed.
package struct MutantHunt: Sendable {
    /// The name of the bug.
    package let name: String

    /// The number of seeds that were run, including the one that detected the bug.
    package let seedCount: Int

    /// The run that detected the bug, or nil if none did.
    package let run: RaftSimulationResult?

    /// Runs successive seeds until one violates an invariant.
    package static func hunt(
        _ name: String,
        in service: SimulatedService = .registers,
        seeds: Range<UInt64>
    ) -> MutantHunt {
        var count = 0
        for seed in seeds {
            count += 1
            let run = RaftSimulationResult.run(seed: seed, of: service, bugs: [name])
            if run.violation != nil { return MutantHunt(name: name, seedCount: count, run: run) }
        }
        return MutantHunt(name: name, seedCount: count, run: nil)
    }
}

extension MutantHunt: CustomStringConvertible {
    package var description: String {
        guard let run = self.run, let violation = run.violation else {
            return "\(self.name): not found in \(self.seedCount) seeds"
        }
        return "\(self.name): found by seed \(run.schedule.seed) on run \(self.seedCount), \(violation)"
    }
}
