import CoreTypes
import SeedKit
import Testing

@testable import JobsCore

@Suite struct StreamSupervisorRandomTests {
    @Test(arguments: Seeds.first(170))
    func `under any losses, logged checkpoints exist on disk and the program resumes from them`(seed: UInt64) {
        var world = SupervisedWorld(seed: seed)

        world.run()

        #expect(world.problem == nil, "seed \(seed): \(world.problem ?? "")")
    }

    /// Ensures that the invariants do not hold vacuously.
    @Test func `the simulations lose nodes, workers and copies, and complete checkpoints`() {
        var committed = 0
        var incarnations = 0

        for seed in 0..<UInt64(100) {
            var world = SupervisedWorld(seed: seed)
            world.run()
            committed += world.log.count
            incarnations += world.incarnationCount
        }

        #expect(committed > 1_000 && incarnations > 400)
    }
}

/// A simulation of nodes with disks, a log, and a worker that writes checkpoints.
///
/// Nodes go down and come back with their disks.
private struct SupervisedWorld {
    private let seed: UInt64
    private var random: SplitMix64
    private var supervisor: StreamSupervisor
    private var now: Int64 = 0
    private let all = (1...5).map { ReplicaID(node: $0) }
    private var up: [ReplicaID]

    /// The checkpoints that each node has.
    private var disks: [ReplicaID: Set<Int64>] = [:]
    private(set) var log: [StreamCheckpoint] = []
    private var worker: (incarnation: Int, node: ReplicaID, number: Int64, waits: Bool)?
    private var inputs: [StreamSupervisor.Input] = []
    private(set) var incarnationCount = 0
    private(set) var problem: String?

    init(seed: UInt64) {
        self.seed = seed
        self.random = SplitMix64(seed: seed)
        var configuration = StreamSupervisor.Configuration()
        configuration.restarts.failureLimit = .max
        configuration.restarts.pauseMaximum = 500
        self.supervisor = StreamSupervisor(job: seed, checkpoints: [], configuration: configuration)
        self.up = self.all
    }

    mutating func run() {
        self.inputs = [.tick(now: 0), .present(self.up)]
        for step in 0..<1_000 where self.problem == nil {
            self.now += 50
            self.inputs.append(.tick(now: self.now))
            // The faults stop near the end, and the program must then be running.
            if step < 900 { self.disturb() } else if step == 900 { self.heal() }
            self.work()
            self.deliver()
        }
        if self.problem == nil, self.worker == nil {
            self.problem = "nothing runs at the end: \(self.supervisor.situation)"
        }
    }

    private mutating func heal() {
        self.up = self.all
        self.inputs.append(.present(self.up))
    }

    private mutating func disturb() {
        if self.random.chance(percent: 3) {
            let node = self.all[self.random.next(in: 0..<self.all.count)]
            if self.up.contains(node) {
                self.up.removeAll { $0 == node }
            } else {
                self.up = (self.up + [node]).sorted()
            }
            self.inputs.append(.present(self.up))
            if let worker = self.worker, worker.node == node { self.loseWorker(isNodeLost: true) }
        }
        if self.random.chance(percent: 2) { self.loseWorker(isNodeLost: false) }
    }

    private mutating func loseWorker(isNodeLost: Bool) {
        guard let worker = self.worker else { return }
        self.worker = nil
        self.inputs.append(.workerEnded(incarnation: worker.incarnation, how: "was killed", isNodeLost: isNodeLost))
    }

    private mutating func work() {
        guard let worker = self.worker else { return }
        self.inputs.append(.heard(incarnation: worker.incarnation))
        guard !worker.waits, self.random.chance(percent: 30) else { return }
        self.worker?.number += 1
        self.worker?.waits = true
        let number = worker.number + 1
        self.disks[worker.node, default: []].insert(number)
        self.inputs.append(
            .published(
                StreamCheckpoint(job: self.seed, stream: "s", number: number, digest: 0),
                incarnation: worker.incarnation
            )
        )
    }

    private mutating func deliver() {
        while !self.inputs.isEmpty {
            for effect in self.supervisor.step(self.inputs.removeFirst()) { self.perform(effect) }
        }
    }

    private mutating func perform(_ effect: StreamSupervisor.Effect) {
        switch effect {
        case .copy(let order): self.copy(order)
        case .launch(let incarnation, let node):
            self.incarnationCount += 1
            let newest = self.log.last?.number ?? 0
            if self.disks[node, default: []].max() ?? 0 != newest {
                self.problem =
                    "incarnation \(incarnation) starts on node \(node) with \(self.disks[node] ?? []), not with "
                    + "\(newest)"
            }
            self.worker = (incarnation, node, newest, false)
            if !self.up.contains(node) { self.loseWorker(isNodeLost: true) }
        case .log(let checkpoint):
            for holder in checkpoint.holders where !self.disks[holder, default: []].contains(checkpoint.number) {
                self.problem = "node \(holder) does not have checkpoint \(checkpoint.number)"
            }
            if let last = self.log.last, last.number >= checkpoint.number {
                self.problem = "\(checkpoint.number) was logged twice"
            }
            self.log.append(checkpoint)
            self.inputs.append(.logged(checkpoint, isCommitted: true))
        case .reply(let checkpoint, _):
            if self.log.last != checkpoint { self.problem = "\(checkpoint.number) is not the newest" }
            self.worker?.waits = false
        case .endWorker: self.loseWorker(isNodeLost: false)
        case .note, .restart: break
        case .stop, .end, .giveUp, .abandon, .share: self.problem = "unexpected effect \(effect)"
        }
    }

    /// Copies checkpoints from holders that are up, as a node does.
    private mutating func copy(_ order: StreamSupervisor.CopyCommand) {
        let wanted = Set(order.checkpoints.map(\.number)), spared = Set(order.spared.map(\.number))
        guard self.up.contains(order.node), self.random.chance(percent: 90) else {
            return self.inputs.append(.copied(order.number, problem: "it failed"))
        }
        var disk = self.disks[order.node, default: []].intersection(wanted.union(spared))
        for checkpoint in order.checkpoints where !disk.contains(checkpoint.number) {
            let sources = checkpoint.holders + (self.worker.map { [$0.node] } ?? [])
            let isThere = sources.contains { node in
                self.up.contains(node) && self.disks[node, default: []].contains(checkpoint.number)
            }
            guard isThere else { return self.inputs.append(.copied(order.number, problem: "no node has it")) }
            disk.insert(checkpoint.number)
        }
        self.disks[order.node] = disk
        self.inputs.append(.copied(order.number, problem: nil))
    }
}
