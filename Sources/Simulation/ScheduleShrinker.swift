import Linearizability

/// A shrinker that minimises a failing fault schedule by removing the faults that are not needed to reproduce the
/// violation.
///
/// The configuration generated from the seed stays the same, but removing a fault changes all later random choices.
/// Each smaller schedule is therefore rerun to check that it still fails.
package struct ScheduleShrinker {
    /// The maximum number of runs.
    package var runLimit = 300
    package private(set) var runCount = 0

    package init() {}

    /// Returns the smallest schedule found that violates the same invariant as `run`, or the original schedule if `run`
    /// passed.
    package mutating func shrink(_ run: RaftSimulationResult) -> FaultSchedule {
        guard let violation = run.violation else { return run.schedule }
        func fails(_ faults: [ScheduledFault]) -> Bool {
            var schedule = run.schedule
            schedule.faults = faults
            return RaftSimulationResult.run(schedule, of: run.service).violation?.invariant == violation.invariant
        }
        // Faults after the violation cannot have caused it.
        var faults = run.schedule.faults.filter { Int64($0.time) * 1_000 <= violation.time }
        if !fails(faults) { faults = run.schedule.faults }
        var reduction = ListReduction(tryLimit: self.runLimit - 1)
        var schedule = run.schedule
        schedule.faults = reduction.reduce(faults, fails: fails)
        self.runCount = 1 + reduction.tryCount
        return schedule
    }
}
