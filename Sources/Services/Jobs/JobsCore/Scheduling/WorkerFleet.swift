package import CoreTypes

/// The identity of a job's worker process, which consists of the worker's index within the job and its incarnation
/// number.
package struct WorkerID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The zero-based index of the worker.
    package let place: Int

    /// The incarnation, starting at 1.
    ///
    /// It increases when a lost worker is replaced.
    package let incarnation: Int

    package init(place: Int, incarnation: Int) {
        self.place = place
        self.incarnation = incarnation
    }

    package static func < (left: WorkerID, right: WorkerID) -> Bool {
        (left.place, left.incarnation) < (right.place, right.incarnation)
    }

    package var description: String { "\(self.place)/\(self.incarnation)" }
}

/// The number of a region, starting at 1.
///
/// A region is a set of subtasks that are started together and exchange records.
package struct RegionNumber: RawRepresentable, Hashable, Comparable, Sendable {
    package let rawValue: Int

    package init(rawValue: Int) {
        self.rawValue = rawValue
    }

    package static func < (left: RegionNumber, right: RegionNumber) -> Bool { left.rawValue < right.rawValue }
}

/// The assignment of a job's subtasks to its workers.
package struct WorkerPlacement: Sendable {
    /// For each stage, the total number of subtasks in earlier stages, and whether the stage reads splits.
    private var stages: [(offset: Int, readsSplits: Bool)] = []
    private let workerCount: Int

    /// Creates a placement for `workerCount` workers, which must be at least 1.
    package init(stages: [StageShape], workerCount: Int) {
        precondition(workerCount >= 1, "a job needs at least one worker")
        self.workerCount = workerCount
        var offset = 0
        for stage in stages {
            self.stages.append((offset, stage.readsSplits))
            offset += stage.parallelism
        }
    }

    /// Returns the workers that run the subtasks of a stage that reads splits.
    package func readers(ofStage stage: Int, parallelism: Int) -> Set<Int> {
        Set((0..<parallelism).map { (self.stages[stage].offset + $0) % self.workerCount })
    }

    /// Returns the index of the worker that runs an attempt.
    ///
    /// Adjacent subtasks run on different workers, and each stage starts on the workers that the previous stage left
    /// idle. In a stage without splits, a retry runs on another worker if there is one.
    package func place(of attempt: SubtaskAttempt) -> Int {
        let stage = self.stages[attempt.subtask.stage.rawValue]
        let shift = stage.readsSplits ? 0 : attempt.attempt.rawValue - 1
        return (stage.offset + attempt.subtask.index + shift) % self.workerCount
    }
}

extension WorkerID {
    /// Chooses a node for this worker.
    ///
    /// Worker indexes are assigned to nodes in round-robin order. A restarted job reuses its previous nodes, which hold
    /// its
    /// stored data. The first replacement of a worker also stays on the same node. The second tries another node, since
    /// the
    /// node may be the cause of the failure.
    ///
    /// - Parameters:
    ///   - nodes: The suitable nodes, in ascending order.
    ///   - before: The nodes of the previous run's workers, by worker index.
    /// - Returns: The node, or nil if there is none.
    package func node(among nodes: [ReplicaID], before: [ReplicaID]) -> ReplicaID? {
        guard !nodes.isEmpty else { return nil }
        let first = before.indices.contains(self.place) ? nodes.firstIndex(of: before[self.place]) : nil
        return nodes[((first ?? self.place) + (self.incarnation - 1) / 2) % nodes.count]
    }
}

/// A pure state machine that tracks which worker processes a job needs and which attempts each of them runs.
///
/// Attempts that start together form a region. All workers of a region open their ends of the exchange before any of
/// them starts, so no record is sent to a worker that does not expect it. A stage without inputs has no exchange,
/// so the loss of one worker does not affect the others.
///
/// - Important: Perform effects in array order.
package struct WorkerFleet: Sendable {
    package enum Input: Hashable, Sendable {
        /// A group of attempts must start together.
        ///
        /// `senders` holds the indexes of the workers that send them stored records. At most one of the attempts'
        /// stages has inputs.
        case start([SubtaskAttempt], senders: [Int])
        /// The worker has been launched and can run subtasks.
        case ready(WorkerID)
        /// The worker has opened its end of the region's exchange.
        case opened(RegionNumber, by: WorkerID)
        /// The worker has exited.
        case lost(WorkerID)
        /// These attempts must stop.
        case cancel([SubtaskAttempt])
    }

    package enum Effect: Hashable, Sendable {
        /// Start a process, then report `ready` or `lost`.
        case launch(WorkerID)
        case open(RegionNumber, on: WorkerID)
        case begin(RegionNumber, on: WorkerID)
        /// Stop attempts that the worker has opened or started.
        case cancel([SubtaskAttempt], on: WorkerID)
        /// These attempts were lost when their worker exited.
        ///
        /// The list is empty if the worker was only a sender.
        case lost([SubtaskAttempt], with: WorkerID)
        /// These attempts were cancelled before they started.
        case cancelled([SubtaskAttempt])
    }

    private enum Presence {
        case absent
        case launched
        case ready
    }

    private struct Member {
        var incarnation = 0
        var presence = Presence.absent
    }

    /// A set of attempts that start together, grouped by worker index.
    private struct Region {
        enum Phase {
            /// Some of the region's workers are not ready yet.
            case waiting
            case opening
            case begun
        }

        let number: RegionNumber

        /// The stage whose subtasks receive records, or nil if the region has no exchange.
        let consumingStage: Int?
        var attempts: [Int: [SubtaskAttempt]]
        var phase = Phase.waiting
        var opened: Set<Int> = []

        /// Whether all participants of the exchange are still present.
        ///
        /// If not, the remaining participants just wait to be stopped.
        var isComplete = true

        var places: [Int] { self.attempts.keys.sorted() }
        var isEmpty: Bool { self.attempts.values.allSatisfy(\.isEmpty) }

        /// Removes the matching attempts and returns them.
        mutating func remove(where isMeant: (SubtaskAttempt) -> Bool) -> [SubtaskAttempt] {
            var removed: [SubtaskAttempt] = []
            for place in self.places {
                removed += self.attempts[place]?.filter(isMeant) ?? []
                self.attempts[place]?.removeAll(where: isMeant)
            }
            return removed
        }
    }

    private let stages: [StageShape]
    private let placement: WorkerPlacement
    private var members: [Member]
    private var regions: [Region] = []
    private var regionCount = 0

    /// Creates a fleet for the `stages` of a job.
    ///
    /// `workerCount` must be at least 1.
    package init(stages: [StageShape], workerCount: Int) {
        self.stages = stages
        self.placement = WorkerPlacement(stages: stages, workerCount: workerCount)
        self.members = Array(repeating: Member(), count: workerCount)
    }

    /// Returns the index of the worker that runs an attempt.
    package func place(of attempt: SubtaskAttempt) -> Int { self.placement.place(of: attempt) }

    /// Returns the stage whose subtasks receive records in a region, or nil if the region has no exchange.
    package func consumingStage(of region: RegionNumber) -> Int? {
        self.regions.first { $0.number == region }?.consumingStage
    }

    /// Returns the worker index of each subtask that receives records in a region, keyed by subtask index.
    package func consumers(of region: RegionNumber) -> [Int: Int] {
        let region = self.regions.first { $0.number == region }
        let all = region?.attempts.values.flatMap(\.self) ?? []
        let attempts = all.filter { $0.subtask.stage.rawValue == region?.consumingStage }
        return Dictionary(attempts.map { ($0.subtask.index, self.place(of: $0)) }) { $1 }
    }

    /// Returns the indexes of the workers that take part in a region.
    package func places(of region: RegionNumber) -> [Int] { self.regions.first { $0.number == region }?.places ?? [] }

    /// Returns the attempts that a worker runs in a region.
    ///
    /// The list is empty if it does not take part.
    package func attempts(of region: RegionNumber, on worker: WorkerID) -> [SubtaskAttempt] {
        guard self.isCurrent(worker) else { return [] }
        return self.regions.first { $0.number == region }?.attempts[worker.place] ?? []
    }

    /// Returns whether an attempt has been assigned to a worker.
    package func runs(_ attempt: SubtaskAttempt, on worker: WorkerID) -> Bool {
        self.isCurrent(worker) && self.regions.contains { $0.attempts[worker.place]?.contains(attempt) == true }
    }

    /// Returns the worker with the given index, if there is one.
    package func worker(at place: Int) -> WorkerID? {
        let member = self.members[place]
        return member.presence == .absent ? nil : WorkerID(place: place, incarnation: member.incarnation)
    }

    /// Applies one input and returns the effects to perform, in order.
    package mutating func step(_ input: Input) -> [Effect] {
        var effects: [Effect] = []
        switch input {
        case .start(let attempts, let senders): self.start(attempts, senders, &effects)
        case .ready(let worker):
            guard self.isCurrent(worker), self.members[worker.place].presence == .launched else { return [] }
            self.members[worker.place].presence = .ready
            self.advance(&effects)
        case .opened(let number, let worker):
            guard self.isCurrent(worker), let index = self.regions.firstIndex(where: { $0.number == number }),
                self.regions[index].attempts[worker.place] != nil
            else { return [] }
            self.regions[index].opened.insert(worker.place)
            self.advance(&effects)
        case .lost(let worker): self.lose(worker, &effects)
        case .cancel(let attempts): self.cancel(Set(attempts), &effects)
        }
        return effects
    }

    /// Returns whether a worker is the newest incarnation at its index and has not been lost.
    package func isCurrent(_ worker: WorkerID) -> Bool {
        self.members.indices.contains(worker.place) && self.members[worker.place].incarnation == worker.incarnation
            && self.members[worker.place].presence != .absent
    }

    private mutating func start(_ attempts: [SubtaskAttempt], _ senders: [Int], _ effects: inout [Effect]) {
        self.regionCount += 1
        var grouped = Dictionary(grouping: attempts) { self.place(of: $0) }
        for place in senders where grouped[place] == nil { grouped[place] = [] }
        let region = Region(
            number: RegionNumber(rawValue: self.regionCount),
            consumingStage: attempts.map(\.subtask.stage.rawValue).first { !self.stages[$0].inputs.isEmpty },
            attempts: grouped
        )
        self.regions.append(region)
        for place in region.places where self.members[place].presence == .absent {
            self.members[place].incarnation += 1
            self.members[place].presence = .launched
            effects.append(.launch(WorkerID(place: place, incarnation: self.members[place].incarnation)))
        }
        self.advance(&effects)
    }

    /// Moves each region to its next phase once all of its workers are ready or have opened their exchanges.
    private mutating func advance(_ effects: inout [Effect]) {
        for index in self.regions.indices where self.regions[index].isComplete {
            let places = self.regions[index].places
            let workers = places.map { WorkerID(place: $0, incarnation: self.members[$0].incarnation) }
            if self.regions[index].phase == .waiting, places.allSatisfy({ self.members[$0].presence == .ready }) {
                self.regions[index].phase = .opening
                effects += workers.map { .open(self.regions[index].number, on: $0) }
            }
            if self.regions[index].phase == .opening, self.regions[index].opened.isSuperset(of: places) {
                self.regions[index].phase = .begun
                effects += workers.map { .begin(self.regions[index].number, on: $0) }
            }
        }
    }

    private mutating func lose(_ worker: WorkerID, _ effects: inout [Effect]) {
        guard self.isCurrent(worker) else { return }
        self.members[worker.place].presence = .absent
        var lost: [SubtaskAttempt] = []
        for index in self.regions.indices {
            guard let attempts = self.regions[index].attempts.removeValue(forKey: worker.place) else { continue }
            lost += attempts
            if self.regions[index].consumingStage != nil { self.regions[index].isComplete = false }
        }
        self.regions.removeAll(where: \.isEmpty)
        // Advance first, so that each worker receives its attempts before this failure causes them to be cancelled.
        self.advance(&effects)
        effects.append(.lost(lost, with: worker))
    }

    private mutating func cancel(_ attempts: Set<SubtaskAttempt>, _ effects: inout [Effect]) {
        var unstarted: [SubtaskAttempt] = []
        for index in self.regions.indices {
            guard self.regions[index].phase != .waiting else {
                unstarted += self.regions[index].remove { attempts.contains($0) }
                continue
            }
            for place in self.regions[index].places {
                let meant = self.regions[index].attempts[place]?.filter { attempts.contains($0) } ?? []
                guard !meant.isEmpty else { continue }
                effects.append(.cancel(meant, on: WorkerID(place: place, incarnation: self.members[place].incarnation)))
                // These attempts end without ever having started.
                if self.regions[index].phase == .opening { self.regions[index].isComplete = false }
            }
        }
        self.regions.removeAll(where: \.isEmpty)
        if !unstarted.isEmpty { effects.append(.cancelled(unstarted)) }
    }
}
