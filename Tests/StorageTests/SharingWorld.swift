import CoreTypes
import JobsCore
import Storage

/// A cluster whose workers write shares, and whose commands arrive late, twice and in any order.
struct SharingWorld {
    enum Event: CaseIterable {
        case workerLostBeforeReport, frozenWorkerReturned, managerLost, twoDisksLost, rescaled, restoredFromOtherNode
    }

    private struct Worker {
        let node: ReplicaID
        let store: ShareStore
        var blobs: [CheckpointManifest.Blob]
    }

    private struct Program {
        let run: Int
        let incarnation: Int
        var workers: [Worker]
        var number: Int64
        var isWaiting = false
    }

    private var random: SplitMix64
    private var supervisor = Self.supervisor(after: nil)
    private var runNumber = 0
    private var now: Int64 = 0
    private var disks: [ReplicaID: CrashingDisk] = [:]
    private var lastNode: UInt64 = 0

    /// The nodes that are up, of which the supervisor learns with a delay.
    private var up: [ReplicaID] = []
    private var program: Program?
    private var frozen: [Program] = []
    private var commands: [(run: Int, effect: StreamSupervisor.Effect)] = []
    private var inputs: [StreamSupervisor.Input] = []
    private var logged: StreamCheckpoint?

    /// The blobs of each checkpoint by its digest, and the bytes of each blob.
    private var manifests: [UInt64: [CheckpointManifest.Blob]] = [:]
    private var contents: [String: [UInt8]] = [:]
    private var isFaulty = true

    /// The checkpoints up to this number may lack copies because of a fault other than the loss of disks.
    private var lastWeakened: Int64 = 0
    private(set) var events: Set<Event> = []
    private(set) var problem: String?

    init(seed: UInt64) {
        self.random = SplitMix64(seed: seed)
        for _ in 0..<7 { self.addNode() }
    }

    private static func supervisor(after checkpoint: StreamCheckpoint?) -> StreamSupervisor {
        var configuration = StreamSupervisor.Configuration()
        (configuration.restarts.failureLimit, configuration.restarts.pauseMaximum) = (.max, 200)
        return StreamSupervisor(job: 1, checkpoints: checkpoint.map { [$0] } ?? [], configuration: configuration)
    }

    private mutating func addNode() {
        self.lastNode += 1
        let node = ReplicaID(node: .init(self.lastNode))
        self.disks[node] = CrashingDisk(["s"])
        self.up.append(node)
    }

    private func directory(_ node: ReplicaID) -> ShareDirectory? {
        self.up.contains(node) ? self.disks[node].map { ShareDirectory(on: $0, in: "s", node: "\(node)") } : nil
    }

    mutating func run() throws {
        var healedAt: Int64 = 0
        for step in 0..<900 where self.problem == nil {
            self.now += 50
            self.inputs.append(.tick(now: self.now))
            if step == 700 {
                (self.isFaulty, self.up, healedAt) = (false, self.disks.keys.sorted(), self.logged?.number ?? 0)
            }
            if self.isFaulty { self.disturb() }
            if self.random.chance(percent: 30) { self.inputs.append(.present(self.up)) }
            try self.thaw()
            if step < 880 { try self.work() }
            try self.performCommands()
            while !self.inputs.isEmpty {
                for effect in self.supervisor.step(self.inputs.removeFirst()) { self.perform(effect) }
            }
        }
        if self.problem == nil, self.logged?.number ?? 0 < healedAt + 5 { self.problem = self.supervisor.situation }
        if self.problem == nil { try self.checkLeftovers() }
    }

    // MARK: Faults

    private mutating func disturb() {
        let node = self.disks.keys.sorted()[self.random.next(in: 0..<self.disks.count)]
        if !self.up.contains(node) {
            if self.random.chance(percent: 50) { self.up = (self.up + [node]).sorted() }
        } else if self.random.chance(percent: 1) {
            self.up.removeAll { $0 == node }
            self.weaken()
        }
        if self.random.chance(percent: 1) { self.loseProgram() }
        if self.random.next(in: 0..<150) == 0 {
            self.events.insert(.managerLost)
            self.loseProgram()
            (self.supervisor, self.runNumber) = (Self.supervisor(after: self.logged), self.runNumber + 1)
            self.inputs = [.tick(now: self.now), .present(self.up)]
        }
        guard let logged, logged.number > self.lastWeakened, self.up.count == self.disks.count,
            logged.holderSets.allSatisfy({ $0.count(where: self.up.contains) == 3 }), self.random.chance(percent: 5)
        else { return }
        // Two holders of one share are the worst pair to lose.
        for node in logged.shares[self.random.next(in: 0..<logged.shares.count)].holders.prefix(2) {
            self.disks[node] = nil
            self.up.removeAll { $0 == node }
            self.addNode()
        }
        self.events.insert(.twoDisksLost)
        self.weaken()
    }

    private mutating func weaken() { self.lastWeakened = (self.logged?.number ?? 0) + 2 }

    private mutating func loseProgram() {
        guard let program = self.program.take() else { return }
        if self.isFaulty, self.random.chance(percent: 50) { self.frozen.append(program) }
        self.inputs.append(.workerEnded(incarnation: program.incarnation, how: "was lost", isNodeLost: true))
    }

    /// Lets replaced workers write, report and abandon one more checkpoint.
    private mutating func thaw() throws {
        guard !self.frozen.isEmpty, !self.isFaulty || self.random.chance(percent: 5) else { return }
        var program = self.frozen.removeFirst()
        guard let checkpoint = try self.write(&program) else { return }
        self.events.insert(.frozenWorkerReturned)
        if program.run == self.runNumber {
            self.inputs.append(.published(checkpoint, incarnation: program.incarnation))
        }
        if self.random.chance(percent: 50) { program.workers.last?.store.removeBlobs(of: checkpoint.number) }
        // The files of a frozen worker on an unused node are removed when the workers change again.
        if !self.isFaulty { self.loseProgram() }
    }

    // MARK: Workers

    private mutating func work() throws {
        guard var program = self.program else { return }
        guard program.workers.allSatisfy({ self.up.contains($0.node) }) else {
            // The supervisor may still commit what the program has reported.
            return self.random.chance(percent: 20) ? self.loseProgram() : ()
        }
        self.inputs.append(.heard(incarnation: program.incarnation))
        guard !program.isWaiting, let checkpoint = try self.write(&program) else { return }
        self.program = program
        guard self.isFaulty, self.random.chance(percent: 4) else {
            return self.inputs.append(.published(checkpoint, incarnation: program.incarnation))
        }
        self.events.insert(.workerLostBeforeReport)
        self.loseProgram()
    }

    private mutating func write(_ program: inout Program) throws -> StreamCheckpoint? {
        guard program.workers.allSatisfy({ self.up.contains($0.node) }) else { return nil }
        (program.number, program.isWaiting) = (program.number + 1, true)
        var checkpoint = StreamCheckpoint(job: 1, stream: "s", number: program.number, digest: self.random.next())
        for (index, worker) in program.workers.enumerated() {
            let bytes = Array("\(self.random.next())".utf8)
            let owner = StateOwner(operatorID: "count", subtask: index)
            let blob = try worker.store.writeBlob(of: owner, checkpoint: program.number, isSavepoint: false) {
                (writer) throws(CheckpointError) in try writer.append(bytes, ofPiece: 0)
            }
            self.contents[blob.file] = bytes
            var list = CheckpointManifest(number: program.number, job: "s", parallelism: 1, createdAt: 0, watermark: 0)
            list.blobs = worker.blobs.filter { _ in self.random.chance(percent: 70) } + [blob]
            program.workers[index].blobs = list.blobs
            let holders = try worker.store.own.commit(list) ? [worker.node] : []
            checkpoint.shares.append(CheckpointShare(digest: list.digest, writer: worker.node, holders: holders))
        }
        self.manifests[checkpoint.digest] = program.workers.flatMap(\.blobs)
        return checkpoint
    }

    private mutating func launch(_ incarnation: Int, on home: ReplicaID) {
        let shares = self.logged?.shares ?? []
        let count = shares.isEmpty || self.random.chance(percent: 20) ? self.random.next(in: 2..<6) : shares.count
        if !shares.isEmpty, count != shares.count { self.events.insert(.rescaled) }
        let blobs = self.logged.flatMap { self.manifests[$0.digest] } ?? []
        let sources = shares.map { $0.holders.compactMap(self.directory) }
        var program = Program(
            run: self.runNumber,
            incarnation: incarnation,
            workers: [],
            number: self.logged?.number ?? 0
        )
        for (index, node) in MemberPlacement.nodes(count: count, home: home, candidates: self.up, shares: shares)
            .enumerated()
        {
            guard let own = self.directory(node), !sources.contains(where: \.isEmpty) else { break }
            let store = ShareStore(writing: index, to: own, tag: "t\(self.random.next())") { sources[$0] }
            let needed = blobs.filter { count != shares.count || $0.share == index }
            for blob in needed { self.read(blob, from: store) }
            if count == shares.count, !shares[index].holders.contains(node) {
                self.events.insert(.restoredFromOtherNode)
            }
            program.workers.append(Worker(node: node, store: store, blobs: count == shares.count ? needed : []))
        }
        if program.workers.count == count {
            self.program = program
        } else {
            self.inputs.append(.workerEnded(incarnation: incarnation, how: "cannot restore", isNodeLost: true))
        }
    }

    private mutating func read(_ blob: CheckpointManifest.Blob, from store: ShareStore) {
        do {
            var reader = try store.reader(
                of: blob,
                in: CheckpointManifest(number: 1, job: "s", parallelism: 1, createdAt: 0, watermark: 0)
            )
            if try reader.next()?.chunk != self.contents[blob.file] { self.problem = "\(blob.file) has other contents" }
        } catch {
            self.problem = "\(blob.file) cannot be read: \(error)"
        }
    }

    // MARK: Nodes

    private mutating func perform(_ effect: StreamSupervisor.Effect) {
        switch effect {
        case .copy, .share: self.commands.append((self.runNumber, effect))
        case .launch(let incarnation, let node): self.launch(incarnation, on: node)
        case .log(let checkpoint):
            if checkpoint.number <= self.logged?.number ?? 0 { self.problem = "\(checkpoint.number) was logged twice" }
            self.logged = checkpoint
            self.inputs.append(.logged(checkpoint, isCommitted: true))
            self.checkHolders()
        case .reply: self.program?.isWaiting = false
        case .endWorker: self.loseProgram()
        case .note, .restart: break
        case .stop, .end, .giveUp, .abandon: self.problem = "unexpected effect \(effect)"
        }
    }

    private mutating func performCommands() throws {
        for (run, effect) in exchange(&self.commands, with: []) {
            guard self.random.chance(percent: run == self.runNumber || !self.isFaulty ? 60 : 5) else {
                self.commands.append((run, effect))
                continue
            }
            // A repeated command may arrive much later, and its reply is ignored.
            if self.isFaulty, self.random.chance(percent: 3) { self.commands.append((-1, effect)) }
            let (number, isDone) = self.carryOut(effect)
            if run == self.runNumber { self.inputs.append(.copied(number, problem: isDone ? nil : "it failed")) }
        }
        self.checkHolders(everywhere: self.random.chance(percent: 10))
    }

    private func carryOut(_ effect: StreamSupervisor.Effect) -> (number: UInt64, isDone: Bool) {
        switch effect {
        case .copy(let order):
            // The manifest is not stored, so a copy succeeds if its source is up.
            let isFetched = order.checkpoints.allSatisfy { $0.holders.contains(where: self.up.contains) }
            return (order.number, isFetched && self.up.contains(order.node))
        case .share(let command):
            guard let own = self.directory(command.node) else { return (command.number, false) }
            switch command.action {
            case .prune(let digests): return (command.number, own.prune(through: command.checkpoint, keeping: digests))
            case .copy(_, let digest, let sources):
                let directories = sources.filter { $0.node != command.node }.compactMap { self.directory($0.node) }
                return (command.number, (try? own.adopt(command.checkpoint, digest: digest, from: directories)) != nil)
            }
        default: return (0, false)
        }
    }

    // MARK: Invariants

    private func files(on node: ReplicaID) -> Set<String> { Set((try? self.disks[node]?.list("s/shares")) ?? []) }

    private mutating func checkHolders(everywhere: Bool = true) {
        guard let logged, let blobs = self.manifests[logged.digest] else { return }
        if logged.holderSets.contains(where: { $0.allSatisfy { self.disks[$0] == nil } }) {
            self.problem = "a part of checkpoint \(logged.number) is lost"
        }
        for (index, share) in logged.shares.enumerated() where everywhere {
            let needed = Set(blobs.filter { $0.share == index }.map(\.file))
            for node in share.holders where self.disks[node] != nil && !needed.isSubset(of: self.files(on: node)) {
                self.problem = "node \(node) lacks a file of share \(index) of checkpoint \(logged.number)"
            }
        }
    }

    private mutating func checkLeftovers() throws {
        guard let logged else { return }
        let recent = self.manifests.values.filter { $0.contains { $0.checkpoint >= logged.number - 2 } }
        let needed = Set(recent.joined().map(\.file))
        for node in self.disks.keys {
            let obsolete = self.files(on: node).filter { name in
                !needed.contains(name) && Int64(name.prefix { $0 != "-" }) ?? 0 < logged.number - 2
            }
            if !obsolete.isEmpty { self.problem = "node \(node) keeps \(obsolete) after checkpoint \(logged.number)" }
        }
    }
}
