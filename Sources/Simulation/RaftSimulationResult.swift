import CoreTypes
import RaftCore

/// The result of one simulation run.
package struct RaftSimulationResult: Sendable {
    package var schedule: FaultSchedule
    package var service: SimulatedService
    package var violation: Violation?

    /// A digest of the run.
    ///
    /// The same seed and schedule give the same digest, and any difference between runs changes it.
    package var digest: UInt64
    package var virtualMicroseconds: Int64
    package var coverage: Coverage

    /// Whether the consistency check of the client history was inconclusive.
    package var isUndecided: Bool
    package var eventLog: [String]

    /// Runs a simulation with the configuration and faults generated from the given seed.
    package static func run(
        seed: UInt64,
        of service: SimulatedService = .registers,
        bugs: [String] = [],
        keepsLog: Bool = false
    ) -> RaftSimulationResult {
        let swarm = Swarm(seed: seed, plantedBugs: PlantedBugs(names: bugs))
        let schedule = FaultSchedule(drawnFrom: seed, for: swarm, service: service.name, bugs: bugs)
        return self.run(schedule, of: service, keepsLog: keepsLog)
    }

    /// Runs a schedule with the configuration generated from its seed.
    package static func run(
        _ schedule: FaultSchedule,
        of service: SimulatedService = .registers,
        keepsLog: Bool = false
    ) -> RaftSimulationResult {
        let swarm = Swarm(seed: schedule.seed, plantedBugs: PlantedBugs(names: schedule.bugs))
        let workload = service.makeWorkload(swarm, Set(schedule.bugs))
        let cluster = RaftCluster(swarm: swarm, schedule: schedule, workload: workload)
        if keepsLog { cluster.eventLog = [] }
        cluster.run()
        return cluster.finish(service)
    }
}

extension PlantedBugs {
    /// Creates the set of injected Raft bugs from their names, ignoring unrecognised names.
    fileprivate init(names: [String]) {
        self = []
        for (name, bug) in Self.catalogue where names.contains(name) { self.insert(bug) }
    }
}

extension RaftCluster {
    /// Checks the clients' history and returns the result of the run.
    fileprivate func finish(_ service: SimulatedService) -> RaftSimulationResult {
        var verdict = WorkloadVerdict.unknown
        let newest = self.nodes.filter { $0.replica != nil }.max { $0.appliedIndex < $1.appliedIndex }
        if self.checker.violation == nil, let newest {
            verdict = self.workload.verdict(newest.machine)
            if case .wrong(let reason) = verdict { self.checker.report(.truthful, reason) }
        }
        for node in self.nodes {
            guard let replica = node.replica else { continue }
            self.mix(replica.term.rawValue)
            self.mix(replica.commitIndex.rawValue)
            let state = node.machine.encoded
            self.checker.saving(state, at: node.appliedIndex, of: node.id)
            self.mix(UInt64(bitPattern: Int64(state.stableHash)))
        }
        self.mix(self.workload.digest)
        self.coverage.committedEntries = Int(self.checker.committedIndex.rawValue)
        self.coverage.ofWorkload = self.workload.coverage.map { Coverage.Count(name: $0.name, count: $0.count) }
        return RaftSimulationResult(
            schedule: self.schedule,
            service: service,
            violation: self.checker.violation,
            digest: self.digest,
            virtualMicroseconds: self.queue.now,
            coverage: self.coverage,
            isUndecided: verdict == .unknown,
            eventLog: self.eventLog ?? []
        )
    }
}
