package import CoreTypes
internal import SimulationSwitch

/// The pure decisions about which new jobs fit in the memory of the nodes.
package struct MemoryAdmission: Sendable {
    /// What a job needs from the nodes.
    struct Need {
        enum Kind { case batch, replacement, lasting }

        let job: UInt64
        let kind: Kind
        let workers: Int

        /// Whether the job may have to wait, which is false if it has been admitted before.
        let waits: Bool

        /// The nodes that have the job's labels.
        let nodes: [ReplicaID]
    }

    private struct Report {
        let spareWorkers: Int
        let workers: Int
        let holders: Set<String>
    }

    static let reason: String =
        "is waiting for other jobs to end: they hold the memory of the nodes, as 'weir nodes --memory' "
        + "shows; cancel a job, drop a materialized view, or start a node with more --memory"

    /// The number of spare workers above which a new job does not wait for new reports of the nodes' memory.
    private static let ampleWorkers: Int = 64

    /// The time after which a job without workers is no longer expected to start one.
    private static let idleLimit = Duration.seconds(15)

    private var reports: [ReplicaID: Report] = [:]

    /// The start time of each new run, the number of its unreported workers, and the nodes that have reported one.
    private var reservations: [UInt64: (startedAt: Duration, workers: Int, reporters: Set<ReplicaID>)] = [:]

    /// The last time at which each running job had a worker or was new.
    private var activeAt: [UInt64: Duration] = [:]

    /// Records the number of further workers for which a node has memory, or nil if the node does not report it.
    ///
    /// `workers` is the number of its workers, and `holders` has the names of their jobs.
    package mutating func note(spareWorkers: Int?, workers: Int = 0, holders: Set<String> = [], of node: ReplicaID) {
        self.reports[node] = spareWorkers.map { Report(spareWorkers: $0, workers: workers, holders: holders) }
        if RestoredFault.memoryOfferedTwice.isActive { self.reservations = [:] }
        for (job, var reservation) in self.reservations where holders.contains(JobName.text(of: job)) {
            if reservation.reporters.insert(node).inserted { reservation.workers -= 1 }
            self.reservations[job] = reservation.workers > 0 ? reservation : nil
        }
    }

    /// Forgets the memory of all nodes but the given ones.
    package mutating func keep(_ nodes: [ReplicaID]) { self.reports = self.reports.filter { nodes.contains($0.key) } }

    /// Whether the nodes had so little spare memory that it may have been used since they reported it.
    package var isScarce: Bool {
        let reserved: Int = self.reservations.values.reduce(0) { $0 + $1.workers }
        return self.reports.values.reduce(0) { $0 + $1.spareWorkers } - reserved < Self.ampleWorkers
    }

    /// The number of workers for which each node has memory, including those that it already runs.
    package var capacities: [ReplicaID: Int] { self.reports.mapValues { $0.workers + $0.spareWorkers } }

    /// Records which jobs are running, and which of them this node manages.
    mutating func note(running: [UInt64], own: Set<UInt64>, at now: Duration) {
        self.reservations = self.reservations.filter { own.contains($0) && now - $1.startedAt < Self.idleLimit }
        let times: [(UInt64, Duration)] = running.map { job in
            let name: String = JobName.text(of: job)
            let hasWorker: Bool = self.reports.values.contains { $0.holders.contains(name) }
            return (job, hasWorker ? now : self.activeAt[job] ?? now)
        }
        self.activeAt = Dictionary(times) { $1 }
    }

    /// Returns the jobs that may start, and reserves memory for them.
    mutating func admit(_ jobs: [Need], running: [Need], at now: Duration) -> Set<UInt64> {
        var spareWorkers: [ReplicaID: Int] = self.reports.mapValues(\.spareWorkers)
        func reserve(_ workers: Int, on nodes: [ReplicaID]) {
            for _ in 0..<workers {
                let spare: [(Int, ReplicaID)] = nodes.map { (spareWorkers[$0] ?? .max, $0) }
                guard let (_, node) = spare.max(by: { $0 < $1 }) else { break }
                spareWorkers[node]? -= 1
            }
        }
        for need in running { reserve(self.reservations[need.job]?.workers ?? 0, on: need.nodes) }
        // A program that only serves requests after its batch jobs holds no memory.
        var active: [Need] = running.filter { now - (self.activeAt[$0.job] ?? now) < Self.idleLimit }
        var admitted: Set<UInt64> = []
        for need in jobs {
            // A node that does not report its memory is assumed to have enough.
            let room: Int = need.nodes.reduce(0) { $0 + max(spareWorkers[$1] ?? need.workers, 0) }
            // Streams do not end, so they must not hold up all batch jobs and replacements.
            let isAlone: Bool = !active.contains { other in
                (need.kind == .lasting || other.kind == need.kind) && other.nodes.contains(where: need.nodes.contains)
            }
            // A stream that is too large even for idle nodes would wait for ever.
            let fits: Bool = room >= need.workers || isAlone && (need.kind != .lasting || room > 0)
            guard !need.waits || need.nodes.isEmpty || fits else { continue }
            reserve(need.workers, on: need.nodes)
            self.reservations[need.job] = (now, need.workers, [])
            active.append(need)
            admitted.insert(need.job)
        }
        return admitted
    }
}
