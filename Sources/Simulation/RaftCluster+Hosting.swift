import CoreTypes
import RaftCore

/// The host of a simulated replica, which only executes the effects that the replica returns.
extension RaftCluster {
    // MARK: Processes

    func start(_ node: Int) {
        guard self.nodes[node].replica == nil, !self.nodes[node].isGone else { return }
        self.nodes[node].epoch += 1
        self.nodes[node].isPaused = false
        self.nodes[node].deferred = []
        self.nodes[node].incomingBytes = []
        self.nodes[node].machine = self.workload.makeMachine()
        self.nodes[node].appliedIndex = .zero
        self.nodes[node].outcomes = [:]
        guard let recovered = self.disks[node].recover() else {
            self.log("node \(node) cannot read its disk")
            self.coverage.unreadableStarts += 1
            self.queue.schedule(.restart(node: node, epoch: self.nodes[node].epoch), at: self.queue.now + 50_000)
            return
        }
        if let snapshot = self.disks[node].snapshot, snapshot.metadata.position.index > .zero {
            let isRestored = self.nodes[node].machine.restore(snapshot.bytes)
            self.nodes[node].appliedIndex = snapshot.metadata.position.index
            self.checker.require(isRestored, .stateMachineSafety, "node \(node) cannot read its own snapshot")
        }
        if recovered.damagedEnd != nil { self.coverage.repairs += 1 }
        let replica = RaftReplica(
            id: self.nodes[node].id,
            recovered: recovered,
            configuration: self.swarm.raft,
            silenceGrace: self.swarm.silenceGrace,
            seed: self.random.next()
        )
        self.log("node \(node) starts as \(replica.id) in term \(replica.term) with \(replica.lastPosition)")
        self.checker.started(replica)
        self.nodes[node].replica = replica
        self.breakConnections(to: node)
        self.tick(node, self.nodes[node].epoch)
    }

    /// Crashes a node.
    ///
    /// If `losesPower` is true, the whole machine stops. Otherwise only the process exits.
    func crash(_ node: Int, losesPower: Bool = true) {
        guard self.nodes[node].replica != nil else { return }
        self.log("node \(node) \(losesPower ? "crashes" : "exits")")
        self.coverage.crashes += 1
        self.nodes[node].epoch += 1
        self.nodes[node].replica = nil
        self.nodes[node].isPaused = false
        self.nodes[node].deferred = []
        guard losesPower else {
            self.breakConnections(to: node)
            return self.disks[node].end()
        }
        let before = self.disks[node].partialCount
        self.disks[node].crash(&self.diskRandom)
        self.coverage.partialWrites += self.disks[node].partialCount - before
    }

    /// Notifies the other nodes that their connections to the given node are lost.
    ///
    /// A real machine resets the connections immediately if only the process exits, but after a machine crash it resets
    /// them only once it has rebooted.
    private func breakConnections(to node: Int) {
        for other in self.nodes.indices where other != node {
            self.queue.schedule(.connectionLost(node: other, member: self.nodes[node].id), at: self.queue.now)
        }
    }

    func resume(_ node: Int) {
        self.nodes[node].isPaused = false
        let deferred = self.nodes[node].deferred
        self.nodes[node].deferred = []
        for event in deferred { self.queue.schedule(event, at: self.queue.now) }
    }

    func tick(_ node: Int, _ epoch: Int) {
        guard self.nodes[node].epoch == epoch else { return }
        let clock = self.queue.now / 1_000 * self.nodes[node].clockRate / 1_000
        self.step(node, .tick(now: self.nodes[node].clockOffset + clock))
        self.tickService(node, now: self.nodes[node].serviceOffset + clock)
        // Add jitter, because otherwise all nodes would always tick in the same order.
        let next = self.swarm.tickInterval / 2 + self.random.time(upTo: self.swarm.tickInterval)
        self.queue.schedule(.tick(node: node, epoch: epoch), at: self.queue.now + next)
    }

    // MARK: Steps and effects

    func step(_ node: Int, _ input: RaftReplica.Input) {
        guard let effects = self.nodes[node].replica?.step(input), let replica = self.nodes[node].replica else {
            return
        }
        if self.eventLog != nil, !effects.isEmpty { self.log("\(node) ← \(input)") }
        // Check before performing the effects, because the entries that they apply were committed by this step.
        self.checker.stepped(replica, self.disks, self.wiped)
        self.checkMatch(input, replica)
        if !effects.isEmpty {
            self.mix(UInt64(self.queue.now) << 8 | UInt64(node) << 4 | UInt64(effects.count & 15))
            for effect in effects { self.perform(effect, node, replica) }
        }
    }

    /// Checks that the entries acknowledged by a follower are on its disk, unless a fault has since corrupted them.
    private func checkMatch(_ input: RaftReplica.Input, _ leader: RaftReplica) {
        guard leader.role == .leader, case .received(let message) = input, case .appendAccepted = message.body else {
            return
        }
        let node = Int(message.sender.node)
        guard self.nodes[node].id == message.sender, !self.nodes[node].wasDamaged else { return }
        self.checker.counted(message.sender, by: leader, self.disks[node])
    }

    private func perform(_ effect: RaftReplica.Effect, _ node: Int, _ replica: RaftReplica) {
        self.log("\(node) → \(effect)")
        let epoch = self.nodes[node].epoch
        let now = self.queue.now
        switch effect {
        case .persist(let write): self.persist(write, node, replica)
        case .send(let message): self.send(message, node, replica)
        case .sendSnapshotChunk(let order): self.send(order, node, replica)
        case .apply(let entries):
            self.checker.applying(entries, at: replica.id)
            let end = now + self.random.time(upTo: self.swarm.applyTimeMaximum)
            self.queue.schedule(.applied(node: node, epoch: epoch, entries), at: end)
        case .resolve(let id, let outcome): self.resolve(id, outcome, node)
        case .serveReads(let ids, let index): self.serveReads(ids, at: index, node)
        case .refuseReads(let ids, let leader):
            for id in ids { self.refuse(id.rawValue, leader) }
        case .saveSnapshot(let metadata): self.saveSnapshot(metadata, node)
        case .storeSnapshotChunk(let chunk):
            if chunk.offset == 0 { self.nodes[node].incomingBytes = [] }
            self.nodes[node].incomingBytes += chunk.bytes
        case .installSnapshot(let metadata):
            let end = now + self.random.time(upTo: self.swarm.snapshotTimeMaximum)
            self.queue.schedule(.snapshotReceived(node: node, epoch: epoch, metadata), at: end)
        case .discardLog(let index): self.disks[node].discardLog(through: index)
        case .becameLeader(let term):
            self.mix(term.rawValue)
            if !replica.membership.isVoter(replica.id) { self.coverage.electionsOfOutsiders += 1 }
            self.checker.becameLeader(replica)
            self.elected()
        case .steppedDown: break
        case .halt(let reason): self.halt(node, reason)
        }
    }

    private func halt(_ node: Int, _ reason: RaftReplica.HaltReason) {
        switch reason {
        case .storageFailed:
            self.crash(node, losesPower: self.diskRandom.chance(percent: 30))
            let restart = self.queue.now + 1_000 + self.random.time(upTo: 500_000)
            self.queue.schedule(.restart(node: node, epoch: self.nodes[node].epoch), at: restart)
        case .inconsistent(let what): self.checker.report(.noHalt, "node \(node): \(what)")
        }
    }

    // MARK: Disk

    private func persist(_ write: LogWrite, _ node: Int, _ replica: RaftReplica) {
        self.checker.writing(write, of: replica)
        if let first = write.entries.first, first.index <= self.disks[node].lastPosition.index {
            self.coverage.truncations += 1
        }
        let isSlow = self.nodes[node].slowUntil > self.queue.now
        let maximum = self.isHealed ? min(2_000, self.swarm.syncTimeMaximum) : self.swarm.syncTimeMaximum
        let syncTime = (50 + self.diskRandom.time(upTo: maximum)) * (isSlow ? 5 : 1)
        let end = self.disks[node].submit(write, now: self.queue.now, syncTime: syncTime)
        self.queue.schedule(.synced(node: node, epoch: self.nodes[node].epoch, write.id), at: end)
    }

    func synced(_ node: Int, _ epoch: Int, _ write: WriteID) {
        guard self.nodes[node].epoch == epoch else { return }
        if self.disks[node].isFailing {
            // The next restart determines how much of the write is readable, and a power loss determines how much is
            // durable.
            let before = self.disks[node].failedSyncCount
            self.disks[node].failSync(&self.diskRandom)
            self.coverage.failedSyncs += self.disks[node].failedSyncCount - before
            self.step(node, .storageFailed)
            return
        }
        self.disks[node].complete(through: write)
        self.step(node, .stored(through: write))
    }

    // MARK: State machine

    func applied(_ node: Int, _ epoch: Int, _ entries: [LogEntry]) {
        guard self.nodes[node].epoch == epoch, let last = entries.last else { return }
        self.nodes[node].outcomes = [:]
        for entry in entries where entry.index > self.nodes[node].appliedIndex {
            let expected = self.nodes[node].appliedIndex.next()
            self.checker.require(
                entry.index == expected,
                .stateMachineSafety,
                "node \(node) applied \(entry.index), but expected \(expected)"
            )
            var command: [UInt8]?
            if case .command(let bytes) = entry.payload { command = bytes }
            self.nodes[node].outcomes[entry.index] = self.nodes[node].machine.apply(command, at: entry.index)
            self.nodes[node].appliedIndex = entry.index
        }
        self.step(node, .applied(through: last.index))
    }

    private func saveSnapshot(_ metadata: SnapshotMetadata, _ node: Int) {
        self.checker.require(
            self.nodes[node].appliedIndex == metadata.position.index,
            .stateMachineSafety,
            "node \(node) saved snapshot \(metadata.position) with the state at \(self.nodes[node].appliedIndex)"
        )
        let bytes = self.nodes[node].machine.encoded
        self.checker.saving(bytes, at: metadata.position.index, of: self.nodes[node].id)
        var metadata = metadata
        metadata.byteCount = bytes.count
        let snapshot = SimulatedLogDisk.StoredSnapshot(metadata: metadata, bytes: bytes)
        let end = self.queue.now + self.random.time(upTo: self.swarm.snapshotTimeMaximum)
        self.queue.schedule(.snapshotSaved(node: node, epoch: self.nodes[node].epoch, snapshot), at: end)
    }

    func snapshotSaved(_ node: Int, _ epoch: Int, _ snapshot: SimulatedLogDisk.StoredSnapshot) {
        guard self.nodes[node].epoch == epoch else { return }
        if self.random.chance(percent: self.isHealed ? 0 : 5) {
            self.step(node, .snapshotFailed)
            return
        }
        let stored = self.disks[node].snapshot?.metadata.position ?? .zero
        if snapshot.metadata.position > stored {
            guard self.disks[node].store(snapshot) else {
                self.step(node, .storageFailed)
                return
            }
            self.coverage.snapshotsSaved += 1
        }
        self.step(node, .snapshotSaved(snapshot.metadata))
    }

    func snapshotReceived(_ node: Int, _ epoch: Int, _ metadata: SnapshotMetadata) {
        guard self.nodes[node].epoch == epoch else { return }
        let bytes = self.nodes[node].incomingBytes
        self.nodes[node].incomingBytes = []
        self.checker.require(
            metadata.position.index > self.nodes[node].appliedIndex,
            .stateMachineSafety,
            "node \(node) reverted from \(self.nodes[node].appliedIndex) to \(metadata.position)"
        )
        let isComplete = bytes.count == metadata.byteCount
        // A new state machine starts without the service's node-local measurements, so they must be repeated.
        var machine = self.workload.makeMachine()
        guard isComplete, machine.restore(bytes) else {
            self.checker.report(
                .stateMachineSafety,
                "node \(node) received \(bytes.count) bytes for snapshot \(metadata)"
            )
            return
        }
        self.nodes[node].machine = machine
        self.nodes[node].appliedIndex = metadata.position.index
        guard self.disks[node].store(SimulatedLogDisk.StoredSnapshot(metadata: metadata, bytes: bytes)) else {
            self.step(node, .storageFailed)
            return
        }
        self.coverage.snapshotsInstalled += 1
        self.step(node, .snapshotInstalled)
    }

    // MARK: Messages

    func receive(_ message: RaftMessage) {
        let isLost =
            self.network.configuration.dropsPacketsInFlight
            && self.network.isCut(from: Int(message.sender.node), to: Int(message.receiver.node))
        if !isLost { self.step(Int(message.receiver.node), .received(message)) }
    }

    private func send(_ message: RaftMessage, _ node: Int, _ replica: RaftReplica) {
        self.checker.sending(message, of: replica, self.disks[node])
        self.transmit(message)
    }

    private func send(_ order: SnapshotChunkCommand, _ node: Int, _ replica: RaftReplica) {
        guard let snapshot = self.disks[node].snapshot, snapshot.metadata.position == order.snapshot.position else {
            return
        }
        guard let bytes = self.disks[node].readSnapshot(at: order.offset, count: order.byteCount) else {
            // The read detected corruption, so the process can no longer serve the snapshot that it expects to have.
            self.crash(node)
            let restart = self.queue.now + 10_000
            self.queue.schedule(.restart(node: node, epoch: self.nodes[node].epoch), at: restart)
            return
        }
        self.transmit(order.message(with: bytes))
    }

    private func transmit(_ message: RaftMessage) {
        let sender = Int(message.sender.node)
        let receiver = Int(message.receiver.node)
        let arrivals = self.network.arrivals(from: sender, to: receiver, now: self.queue.now)
        if let first = arrivals.first { self.queue.schedule(.message(message), at: first) }
        if let second = arrivals.second { self.queue.schedule(.message(message), at: second) }
    }
}
