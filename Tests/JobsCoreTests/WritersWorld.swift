import CoreTypes
import JobsCore

/// A stream whose writers deliver checkpoints to a transactional log, while processes are lost, frozen and replaced.
struct WritersWorld {
    enum Event: CaseIterable {
        case managerLostAfterSomeCommits, workerLostBeforeReporting, frozenWorkerReturned, answerLost, rescaled
    }

    /// The broker's state for one transactional ID.
    private struct Identity {
        var epoch = 0
        var marker: Int64?
        var isOpen = false
    }

    private struct Checkpoint {
        let number: Int64
        let writerCount: Int
        let partitions: [Int]
    }

    /// One call to a writer, which follows the contract of a delivery: fence, read the marker, write and commit.
    private struct Call {
        enum Phase { case opening, writing, committing, waiting, reporting }

        let run: Int
        let writer: Int
        let checkpoint: Checkpoint
        var phase = Phase.opening
        var epoch = 0
        var isFrozen = false
    }

    private static let partitionCount = 14
    private static let stepCount = 4_000

    private(set) var problem: String?
    private(set) var events: Set<Event> = []
    private var random: SplitMix64
    private var identities: [Int: Identity] = [:]
    private var log = Array(repeating: [Int64](), count: partitionCount)
    private var expected = Array(repeating: [Int64](), count: partitionCount)
    private var checkpoint = Checkpoint(number: 0, writerCount: 1, partitions: [])
    private var recorded: Int64?
    private var calls: [Call] = []
    private var (runNumber, writerCount) = (0, 3)
    private var commit: SharedCommit?
    private var (hasWorkers, mayCommit) = (true, false)

    init(seed: UInt64) { self.random = SplitMix64(seed: seed) }

    mutating func run() {
        for _ in 0..<Self.stepCount {
            if self.random.next(in: 0..<25) == 0 { self.injectFault() }
            if self.commit == nil { self.takeCheckpoint() } else { self.advance() }
        }
        for _ in 0..<Self.stepCount where !self.calls.isEmpty {
            for index in self.calls.indices { self.calls[index].isFrozen = false }
            self.advance()
        }
        if self.log != self.expected { self.fail("the log differs from the committed checkpoints") }
        if self.identities.values.contains(where: \.isOpen) { self.fail("a transaction was left open") }
    }

    private mutating func fail(_ text: String) { self.problem = self.problem ?? text }

    private mutating func takeCheckpoint() {
        let partitions = (0..<Self.partitionCount).filter { _ in self.random.next(in: 0..<4) > 0 }
        self.checkpoint = Checkpoint(
            number: self.checkpoint.number + 1,
            writerCount: self.writerCount,
            partitions: partitions
        )
        for partition in partitions { self.expected[partition].append(self.checkpoint.number) }
        self.hasWorkers = true
        self.attempt()
    }

    private mutating func attempt() {
        let writers = self.checkpoint.partitions.map { $0 % self.checkpoint.writerCount }
        self.calls.removeAll { $0.run == self.runNumber }
        (self.commit, self.mayCommit) = (SharedCommit(writers: writers, hasWorkers: self.hasWorkers), false)
        self.calls.append(Call(run: self.runNumber, writer: 0, checkpoint: self.checkpoint))
        self.step(.begin)
    }

    private mutating func step(_ input: SharedCommit.Input) {
        for effect in self.commit?.step(input) ?? [] {
            switch effect {
            case .order(let writer):
                self.calls.append(Call(run: self.runNumber, writer: writer, checkpoint: self.checkpoint))
            case .commit: self.mayCommit = true
            case .fail: self.attempt()
            }
        }
    }

    /// Starts a new manager with any number of workers; some calls of the old run remain, frozen.
    private mutating func restart() {
        self.calls = self.calls.compactMap { call in
            var call = call
            guard call.run == self.runNumber else { return call }
            call.isFrozen = true
            return call.writer > 0 && self.random.next(in: 0..<4) == 0 ? call : nil
        }
        (self.runNumber, self.hasWorkers, self.commit) = (self.runNumber + 1, false, nil)
        if self.random.next(in: 0..<3) == 0 {
            self.writerCount = self.random.next(in: 1..<13)
            self.events.insert(.rescaled)
        }
        let (number, marker) = (self.checkpoint.number, self.fence(0).marker)
        let recovery = DeliveryRecovery(
            checkpoint: number,
            hasOutput: number > 0,
            .marked(marker),
            recorded: self.recorded
        )
        if case .refuse(let refusal) = recovery { self.fail("a restart was refused: \(refusal)") }
        if recovery == .redeliver { self.attempt() }
    }

    private mutating func fence(_ writer: Int) -> Identity {
        var identity = self.identities[writer] ?? Identity()
        (identity.epoch, identity.isOpen) = (identity.epoch + 1, false)
        self.identities[writer] = identity
        return identity
    }

    private mutating func injectFault() {
        guard !self.calls.isEmpty else { return self.restart() }
        let index = self.random.next(in: 0..<self.calls.count)
        let call = self.calls[index]
        if call.isFrozen {
            self.calls[index].isFrozen = false
            self.events.insert(.frozenWorkerReturned)
        } else if call.run == self.runNumber, call.writer > 0, self.random.next(in: 0..<2) == 0 {
            if call.phase == .reporting { self.events.insert(.answerLost) }
            self.calls.remove(at: index)
            self.step(.failed(writer: call.writer, isPermanent: false))
        } else {
            let isPartial = self.identities.contains { $0.key > 0 && $0.value.marker == self.checkpoint.number }
            if call.writer == 0, isPartial { self.events.insert(.managerLostAfterSomeCommits) }
            if call.writer > 0, call.phase == .reporting { self.events.insert(.workerLostBeforeReporting) }
            self.calls.remove(at: index)
            self.restart()
        }
    }

    private mutating func advance() {
        let ready = self.calls.indices.filter { !self.calls[$0].isFrozen }
        var call = self.calls.remove(at: ready[self.random.next(in: 0..<ready.count)])
        let (writer, number, isCurrent) = (call.writer, call.checkpoint.number, call.run == self.runNumber)
        if call.phase != .opening, call.phase != .reporting, self.identities[writer]?.epoch != call.epoch {
            // A fenced writer fails its stream.
            return isCurrent ? self.restart() : ()
        }
        switch call.phase {
        case .opening:
            let identity = self.fence(writer)
            (call.epoch, call.phase) = (identity.epoch, identity.marker ?? 0 < number ? .writing : .reporting)
        case .writing:
            self.identities[writer]?.isOpen = true
            call.phase = writer == 0 ? .waiting : .committing
        case .waiting: if self.mayCommit { call.phase = .committing }
        case .committing:
            for partition in call.checkpoint.partitions where partition % call.checkpoint.writerCount == writer {
                self.log[partition].append(number)
            }
            self.identities[writer] = Identity(epoch: call.epoch, marker: number)
            call.phase = .reporting
        case .reporting:
            guard isCurrent else { return }
            guard writer == 0 else { return self.step(.succeeded(writer: writer)) }
            if self.log != self.expected { self.fail("the manager committed checkpoint \(number) before a writer") }
            (self.recorded, self.commit) = (number, nil)
            return
        }
        self.calls.append(call)
    }
}
