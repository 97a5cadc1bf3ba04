package import CoreTypes
internal import SimulationSwitch

/// A pure state machine that keeps a streaming program running on one node of a cluster and replicates its state to
/// other nodes.
///
/// One worker process runs the program, and may ask for more. Each checkpoint that it writes is replicated and then committed in the
/// log. The worker performs irreversible actions only after that commit. A lost worker restarts on the same node, which
/// has all of its state. If the worker is lost again, or if its node is lost, the program moves to another node that
/// has a replica. Workers are numbered by incarnation, and reports about earlier incarnations are ignored.
package struct StreamSupervisor: Sendable {
    package enum Input: Hashable, Sendable {
        /// The monotonic time in milliseconds, passed as the first input and then several times a second.
        case tick(now: Int64)
        /// The manager has not run for as long as its worker waits for it; this input precedes the next tick.
        case lapsed(manager: ReplicaID, now: Int64)
        /// The nodes that are up, in ascending order.
        ///
        /// Nodes that lack the program's required labels or input are used only for checkpoint replicas.
        case present([ReplicaID], lacking: Set<ReplicaID> = [])
        /// A message has arrived from the worker.
        case heard(incarnation: Int)
        /// The worker has written a checkpoint, which has not been replicated yet, and is waiting for an
        /// acknowledgement.
        case published(StreamCheckpoint, incarnation: Int)
        /// The result of a copy command, with a nil `problem` on success.
        case copied(UInt64, problem: String?)
        /// The node of a copy command is up, but has not responded.
        case copyTimedOut(UInt64)
        /// The result of ``Effect/log(_:)``; `isCommitted` is false if the run is superseded or the outcome is unknown.
        case logged(StreamCheckpoint, isCommitted: Bool)
        /// The worker's process has exited; `isDisplaced` means that only the sharing of a process is to blame.
        case workerEnded(incarnation: Int, how: String, isNodeLost: Bool, isDisplaced: Bool = false)
        /// A stream has lost an additional worker, and may have new ones unless the effects end the program's worker.
        case memberLost(String, isNodeLost: Bool)
        /// The nodes to avoid, the nodes of the additional workers that could run elsewhere, and all current faults.
        case avoid([ReplicaID: NodeFault], members: [ReplicaID], faults: [NodeFault])
        /// The program has ended.
        case programEnded(incarnation: Int, JobCatalog.Job.State, detail: String, fault: JobFault? = nil)
        case noticed(ProgramNotice, incarnation: Int)
        case stopRequested
    }

    package enum Effect: Hashable, Sendable {
        case copy(CopyCommand)
        case share(ShareCommand)
        /// Start a worker.
        case launch(incarnation: Int, node: ReplicaID)
        /// Propose the checkpoint to the log.
        case log(StreamCheckpoint)
        /// Notify the worker of the outcome of its checkpoint.
        case reply(StreamCheckpoint, isStored: Bool)
        /// Ask the program to stop after a final checkpoint.
        case stop
        /// Kill the worker's process.
        case endWorker(incarnation: Int)
        /// End the job with the state and result that its program reported.
        case end(JobCatalog.Job.State, detail: String)
        /// Fail the job with the given reason.
        case giveUp(String)
        /// Abandon this run, whose view of the log may be stale, and start a new one from the state in the log.
        case abandon
        /// Report that the program is restarting for the given reason.
        case restart(Restart)
        /// Log a human-readable message.
        case note(String)
    }

    private enum Phase: Hashable {
        /// The supervisor is backing off until the given time before it chooses a node.
        case pausing(until: Int64)
        case preparing(ReplicaID, order: UInt64)
        case running(ReplicaID)
        case ended
    }

    private let configuration: Configuration

    /// The seed that breaks ties between equally suitable nodes.
    private let seed: UInt64

    /// The free slots at the time of the current step.
    package var freeSlots = FreeSlots()

    package mutating func setZones(_ zones: [(node: ReplicaID, zone: String?)]) {
        for (node, zone) in zones { self.replicator.zones[node] = zone }
    }

    /// Whether the first failure ends the job even if checkpoints exist, so that the job it replaces can resume.
    package var failsFast = false

    /// Whether a stream has read records without having a checkpoint, so that it might skip them after a move.
    package var lacksStartPositions = false
    private var placedAt: Int64 = 0
    private var phase = Phase.pausing(until: 0)
    private var now: Int64 = 0
    private var lacking: Set<ReplicaID> = []
    private var replicator: CheckpointReplicator

    /// The number of in-flight checkpoint proposals, whose outcomes must be known before a worker starts.
    private var loggingCount = 0
    private var incarnation = 0
    private var budget: RestartBudget
    private var hasLostMember = false
    private var avoided: [ReplicaID: NodeFault] = [:]

    /// The time at which the program leaves a drained node, which a checkpoint brings forward.
    private var drainsAt: Int64?

    /// Whether the current worker has reported that an external system is unavailable.
    private var hasOutage = false

    /// The reason why the program cannot resume, which no restart would change.
    private var refusal: String?

    /// The sums of each stream's read positions, which the workers of earlier releases do not report.
    private var positions: [String: (committed: Int64?, published: Int64)] = [:]
    package private(set) var lastNode: ReplicaID?

    /// Whether the previous node may be reused, because it is still up and has lost only one worker recently.
    private var isLastNodeFit = false
    private var returnedAt: Int64?

    /// The program's report of its last failure, or nil if its worker was lost without one.
    private var failureDetail: String?
    private var lastMessageAt: Int64 = 0

    /// The time until which the exit of the worker is attributed to a pause of its manager.
    private var lapse: (manager: ReplicaID, until: Int64)?
    private var hasConnected = false
    private var stoppingSince: Int64?

    /// Whether the program has never run before, in which case a failure is assumed to be permanent.
    private let isNew: Bool

    /// Creates a supervisor from the job's checkpoints in the log; `isNew` marks the job's first run.
    package init(
        job: UInt64,
        checkpoints: [StreamCheckpoint],
        isNew: Bool = true,
        configuration: Configuration = Configuration()
    ) {
        self.seed = job
        self.isNew = isNew
        self.budget = configuration.restarts
        self.configuration = configuration
        self.replicator = CheckpointReplicator(checkpoints, configuration)
    }

    private var nodes: [ReplicaID] { self.replicator.nodes }

    /// The newest checkpoints in the log, by stream.
    package var committed: [String: StreamCheckpoint] { self.replicator.committed }

    /// The warning of each stream whose newest checkpoint has too few copies.
    package var shortages: [String: HealthWarning] { self.replicator.shortages }

    /// A human-readable phrase that states where the program is running or why it is not.
    package var situation: String {
        switch self.phase {
        case .running(let node): "runs on node \(node)"
        case .preparing(let node, _): "is starting on node \(node)"
        case .pausing where self.places.isEmpty:
            self.lacking.isEmpty ? "is waiting for a node" : "is waiting for a node with the required labels"
        case .pausing: self.missing.map(self.text(ofMissing:)) ?? "is restarting"
        case .ended: "has ended"
        }
    }

    package mutating func step(_ input: Input) -> [Effect] {
        guard self.phase != .ended else { return [] }
        switch input {
        case .tick(let now):
            self.now = now
            return self.checkTimes() + self.placeIfDue()
        case .lapsed(let manager, let now):
            (self.lapse, self.lastMessageAt) = ((manager, now + self.configuration.silenceTimeout), now)
            return []
        case .present(let nodes, let lacking):
            self.lacking = lacking
            var effects = self.follow(self.replicator.present(nodes))
            if case .preparing(let node, let order) = self.phase, !nodes.contains(node) {
                effects += self.copied(order, "the node is down", isNodeLost: true)
            }
            return effects + self.leaveLackingPlace() + self.placeIfDue()
        case .heard(let incarnation):
            guard incarnation == self.incarnation else { return [] }
            self.lastMessageAt = self.now
            defer { self.hasConnected = true }
            // Resend any stop request that was sent before the worker connected, because it was lost.
            guard !self.hasConnected, self.stoppingSince != nil, case .running = self.phase else { return [] }
            return [.stop]
        case .published(let checkpoint, let incarnation): return self.publish(checkpoint, incarnation)
        case .copied(let order, let problem): return self.copied(order, problem)
        case .copyTimedOut(let order):
            // A program that can run nowhere else waits for the node, as it does if the node is down.
            return self.copied(order, "it is not responding", isNodeLost: self.places.count == 1)
        case .logged(let checkpoint, let isCommitted): return self.logged(checkpoint, isCommitted)
        case .workerEnded(let incarnation, let how, let isNodeLost, let isDisplaced):
            guard incarnation == self.incarnation, case .running = self.phase else { return [] }
            if let lapse = self.lapse.take(), self.now <= lapse.until, !isNodeLost {
                self.isLastNodeFit = true
                return self.lose(
                    "node \(lapse.manager.node), which manages it, was paused or overloaded",
                    isNodeLost: true
                )
            }
            let hasReturned = self.returnedAt.map { self.now - $0 < self.configuration.returnInterval } ?? false
            // The exit of a worker may be reported before the failure of its program.
            if self.hasOutage, self.refusal == nil, !self.isFirstStart, self.stoppingSince == nil {
                return self.ended(incarnation, .failed, "")
            }
            self.isLastNodeFit = !isNodeLost && (isDisplaced || self.budget.failureCount == 0 && !hasReturned)
            if self.isLastNodeFit { self.returnedAt = self.now }
            return self.lose("its worker \(how)", isNodeLost: isNodeLost || isDisplaced)
        case .memberLost(let reason, let isNodeLost): return self.loseMember(reason, isNodeLost: isNodeLost)
        case .avoid(let avoided, let members, let faults):
            self.avoided = avoided
            return self.leaveAvoidedNodes(members, faults: faults) + self.follow(self.replicator.avoid(faults))
        case .programEnded(let incarnation, let state, let detail, let fault):
            return self.ended(incarnation, state, detail, fault: fault)
        case .noticed(let notice, let incarnation): return incarnation == self.incarnation ? self.apply(notice) : []
        case .stopRequested: return self.requestStop()
        }
    }

    private mutating func apply(_ notice: ProgramNotice) -> [Effect] {
        switch notice {
        case .outage: self.hasOutage = !RestoredFault.outageCountsAsFailure.isActive
        case .refusal(let reason):
            guard self.configuration.endsAtRefusal, self.refusal == nil else { break }
            self.refusal = reason
            return [.note("will not be restarted: \(reason)")]
        case .position(let sum, let stream): self.positions[stream, default: (nil, sum)].published = sum
        case .waiting, .addresses: break
        }
        return []
    }

    private var isFirstStart: Bool {
        self.isNew && (self.committed.isEmpty || self.failsFast) && self.incarnation == 1 && !self.hasLostMember
    }

    /// Returns whether a failure ends the job without a restart.
    private func isPermanent(_ fault: JobFault?) -> Bool {
        // A lost child does not show that the program is wrong, but a replacement must let its predecessor resume.
        let isRetried = fault == .childLost && !self.failsFast && !RestoredFault.childLostBeforeCheckpoint.isActive
        return self.refusal != nil || self.isFirstStart && !isRetried
    }

    /// Handles the end of the program, which may be reported after the exit of its worker.
    private mutating func ended(
        _ incarnation: Int,
        _ state: JobCatalog.Job.State,
        _ detail: String,
        fault: JobFault? = nil
    ) -> [Effect] {
        guard incarnation == self.incarnation else { return [] }
        if state == .failed, !self.isPermanent(fault), self.stoppingSince == nil {
            guard case .running = self.phase else { return [] }
            if self.hasOutage, let pause = self.budget.pause(after: .outage) {
                self.replicator.abandon()
                self.phase = .pausing(until: self.now + pause)
                return [.note("is waiting for an external system, and then restarts from its checkpoints")]
            }
            // The cause may be specific to the node or temporary, such as a disk error or a lock that an earlier run
            // holds.
            self.failureDetail = detail
            return self.lose("its program failed", detail, isNodeLost: false)
        }
        self.phase = .ended
        return [.end(state, detail: detail)]
    }

    // MARK: Placement

    private mutating func placeIfDue() -> [Effect] {
        guard case .pausing(let end) = self.phase, self.now >= end, self.loggingCount == 0,
            let node = self.choosePlace()
        else { return [] }
        let checkpoints = self.committed.values.sorted { $0.stream < $1.stream }
        var order = CopyCommand(number: self.replicator.takeNumber(), node: node, checkpoints: checkpoints)
        order.isForWorker = true
        self.phase = .preparing(node, order: order.number)
        return [.copy(order)]
    }

    /// The nodes on which the program may run.
    private var places: [ReplicaID] { self.nodes.filter { !self.lacking.contains($0) }.sparing(self.avoided) }

    /// Restarts the program if one of its workers is on an avoided node and can run elsewhere.
    private mutating func leaveAvoidedNodes(_ members: [ReplicaID], faults: [NodeFault]) -> [Effect] {
        // A checkpoint that is being committed may tie the program to the node that has its output.
        guard case .running(let home) = self.phase, self.stoppingSince == nil, self.loggingCount == 0 else { return [] }
        let leaving = members + (self.places.contains(home) ? [] : [home])
        // A fault that has ended keeps only new workers away.
        let causes = leaving.compactMap { self.avoided[$0] }.filter {
            faults.contains($0) || $0 == .drained($0.nodes[0])
        }
        guard let fault = causes.min(), !self.lacksStartPositions else {
            self.drainsAt = nil
            return []
        }
        if case .drained = fault {
            let due = self.drainsAt ?? self.now + self.configuration.drainTimeout
            self.drainsAt = due
            guard self.now >= due, !self.committed.isEmpty else { return [] }
        }
        self.isLastNodeFit = true
        return [.endWorker(incarnation: self.incarnation)] + self.lose("\(fault)", isNodeLost: true)
    }

    /// Moves the program off a node that lacks the required labels or input.
    ///
    /// The program can end up there because a restarted node may briefly report outdated labels.
    private mutating func leaveLackingPlace() -> [Effect] {
        switch self.phase {
        case .running(let node) where self.lacking.contains(node):
            [.endWorker(incarnation: self.incarnation)]
                + self.lose("node \(node) no longer has the required labels or input", isNodeLost: true)
        case .preparing(let node, let order) where self.lacking.contains(node):
            self.copied(order, "it no longer has the required labels or input", isNodeLost: true)
        default: []
        }
    }

    /// Chooses a node, preferably one that has the program's checkpoints.
    ///
    /// The previous node is reused while it is considered healthy. Otherwise it is avoided if possible, since it may be
    /// the cause of the failure.
    private func choosePlace() -> ReplicaID? {
        guard self.missing == nil else { return nil }
        var places = self.places.filter { node in self.committed.values.allSatisfy { $0.holders.contains(node) } }
        if places.isEmpty { places = self.places }
        if self.isLastNodeFit, let lastNode, places.contains(lastNode) { return lastNode }
        if places.count > 1 { places.removeAll { $0 == self.lastNode } }
        return self.freeSlots.best(of: places, seed: self.seed)
    }

    /// The node on which the program is running or about to run.
    package var place: ReplicaID? {
        switch self.phase {
        case .preparing(let node, _), .running(let node): node
        case .pausing, .ended: nil
        }
    }

    /// Moves the program to a node with more free slots right after a checkpoint, when the least work is lost.
    private mutating func moveIfWorthwhile() -> [Effect] {
        guard case .running(let node) = self.phase, self.stoppingSince == nil, self.replicator.isIdle,
            self.now - self.placedAt >= self.configuration.stayInterval
        else { return [] }
        let others = self.places.filter { other in
            other != node && self.committed.values.allSatisfy { $0.holders.contains(other) }
        }
        guard self.freeSlots.isWorthLeaving(node, for: others) else { return [] }
        return [.endWorker(incarnation: self.incarnation)]
            + self.lose("another node has more free slots", isNodeLost: true)
    }

    /// A checkpoint with a part whose replicas are all on nodes that are down, if there is one.
    package var missing: StreamCheckpoint? {
        self.committed.values.sorted { $0.stream < $1.stream }.first { self.absentHolders(of: $0) != nil }
    }

    private func absentHolders(of checkpoint: StreamCheckpoint) -> [ReplicaID]? {
        checkpoint.holderSets.first { !$0.contains(where: self.nodes.contains) }
    }

    private func text(ofMissing checkpoint: StreamCheckpoint) -> String {
        let holders = (self.absentHolders(of: checkpoint) ?? []).map(\.description).joined(separator: ", ")
        return
            "is waiting for one of the nodes \(holders), which have checkpoint \(checkpoint.number) of "
            + "\(checkpoint.stream)"
    }

    // MARK: Checkpoints

    private mutating func publish(_ checkpoint: StreamCheckpoint, _ incarnation: Int) -> [Effect] {
        guard incarnation == self.incarnation, case .running(let node) = self.phase else { return [] }
        return self.follow(self.replicator.publish(checkpoint, on: node, now: self.now))
    }

    private mutating func copied(_ order: UInt64, _ problem: String?, isNodeLost: Bool = false) -> [Effect] {
        guard case .preparing(let node, order) = self.phase else {
            return self.follow(self.replicator.copied(order, problem))
        }
        guard let problem else { return self.launch(on: node) }
        self.lastNode = node
        self.isLastNodeFit = false
        return self.pause(isFailure: !isNodeLost, because: "node \(node) cannot start the program: \(problem)")
    }

    private mutating func follow(_ outcome: CheckpointReplicator.Outcome) -> [Effect] {
        self.loggingCount += outcome.effects.count { if case .log = $0 { true } else { false } }
        guard let (reason, node) = outcome.loss else { return outcome.effects }
        self.isLastNodeFit = true
        return outcome.effects + [.endWorker(incarnation: self.incarnation)]
            + self.lose(reason, isNodeLost: !self.nodes.contains(node))
    }

    private mutating func logged(_ checkpoint: StreamCheckpoint, _ isCommitted: Bool) -> [Effect] {
        self.loggingCount -= 1
        guard isCommitted else {
            // The checkpoint may have been committed anyway, so the worker must not assume that it failed.
            self.phase = .ended
            return [.endWorker(incarnation: self.incarnation), .abandon]
        }
        let (isAwaited, removals) = self.replicator.commit(checkpoint)
        let position = self.positions[checkpoint.stream]
        self.positions[checkpoint.stream]?.committed = position?.published
        if position == nil || position?.committed != position?.published
            || self.now - self.placedAt >= self.configuration.steadyInterval
        {
            self.budget.noteProgress()
            self.failureDetail = nil
        }
        if self.drainsAt != nil { self.drainsAt = self.now }
        // If the worker has been lost, there is no need to reply.
        guard isAwaited else { return removals + self.placeIfDue() }
        return [.reply(checkpoint, isStored: true)] + removals + self.moveIfWorthwhile()
    }

    // MARK: Workers

    private mutating func launch(on node: ReplicaID) -> [Effect] {
        self.incarnation += 1
        self.lapse = nil
        self.phase = .running(node)
        self.placedAt = self.now
        self.lastNode = node
        self.isLastNodeFit = false
        self.lastMessageAt = self.now
        (self.hasConnected, self.hasOutage, self.drainsAt) = (false, false, nil)
        return [.launch(incarnation: self.incarnation, node: node)]
    }

    /// Lets a stream restart within its program's process, unless the restart is delayed or refused.
    private mutating func loseMember(_ reason: String, isNodeLost: Bool) -> [Effect] {
        guard case .running(let node) = self.phase else { return [] }
        var budget = self.budget
        // A stream that is being stopped must run to take its final checkpoint.
        guard self.stoppingSince != nil || budget.pause(after: isNodeLost ? .move : .failure) == 0 else {
            self.isLastNodeFit = true
            return [.endWorker(incarnation: self.incarnation)] + self.lose(reason, isNodeLost: isNodeLost)
        }
        self.budget = budget
        let isFailure = !isNodeLost && self.stoppingSince == nil
        if isFailure { self.hasLostMember = true }
        return [.restart(Restart(reason: reason, detail: nil, node: node, isFailure: isFailure))]
    }

    private mutating func lose(_ reason: String, _ detail: String? = nil, isNodeLost: Bool) -> [Effect] {
        self.replicator.abandon()
        return self.pause(isFailure: !isNodeLost, because: reason, detail)
    }

    private mutating func pause(isFailure: Bool, because reason: String, _ detail: String? = nil) -> [Effect] {
        if self.stoppingSince != nil {
            self.phase = .ended
            return [.end(.cancelled, detail: "")]
        }
        if let refusal {
            self.phase = .ended
            return [.giveUp(refusal)]
        }
        let restart = Effect.restart(
            Restart(reason: reason, detail: detail, node: self.lastNode, isFailure: isFailure)
        )
        guard let pause = self.budget.pause(after: isFailure ? .failure : .move) else {
            self.phase = .ended
            if let detail = self.failureDetail { return [.end(.failed, detail: detail)] }
            return [.giveUp(self.budget.exhaustion(after: reason))]
        }
        self.phase = .pausing(until: self.now + pause)
        return [restart] + self.placeIfDue()
    }

    private mutating func checkTimes() -> [Effect] {
        guard case .running = self.phase else { return [] }
        if let since = self.stoppingSince, self.now - since >= self.configuration.stopTimeout {
            self.phase = .ended
            return [.endWorker(incarnation: self.incarnation), .end(.cancelled, detail: "")]
        }
        let limit = self.hasConnected ? self.configuration.silenceTimeout : self.configuration.startTimeout
        guard self.now - self.lastMessageAt >= limit else {
            return self.follow(self.replicator.abandonLateCopies(now: self.now))
        }
        return [.endWorker(incarnation: self.incarnation)]
            + self.lose("its worker did not respond for \(limit / 1_000) s", isNodeLost: false)
    }

    private mutating func requestStop() -> [Effect] {
        guard self.stoppingSince == nil else { return [] }
        self.stoppingSince = self.now
        if case .running = self.phase { return [.stop] }
        self.phase = .ended
        return [.end(.cancelled, detail: "")]
    }
}
