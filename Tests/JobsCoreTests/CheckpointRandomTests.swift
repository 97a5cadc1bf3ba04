import CoreTypes
import Testing

@testable import JobsCore

@Suite struct CheckpointRandomTests {
    @Test(arguments: 0..<UInt64(400))
    func `checkpoints are complete, bounded in number and keep being taken under any faults`(seed: UInt64) {
        var world = CheckpointWorld(seed: seed)

        world.run()
    }

    /// Ensures that the invariants do not hold vacuously.
    @Test func `the simulations complete, time out and fail checkpoints`() {
        var completed = 0
        var timedOut = 0
        var failed = 0
        var removed = 0
        var unaligned = 0

        for seed in 0..<UInt64(400) {
            var world = CheckpointWorld(seed: seed)
            world.run()
            completed += world.completedCount
            timedOut += world.timeoutCount
            failed += world.failureCount
            removed += world.removedCount
            unaligned += world.unalignedCount
        }

        #expect(completed > 1_000 && timedOut > 300 && failed > 300 && removed > 500 && unaligned > 500)
    }
}

/// A simulation of subtasks that reply late or never, and of a store that fails occasionally.
///
/// It tracks every checkpoint independently of the coordinator.
private struct CheckpointWorld {
    private enum Phase {
        case pending(acknowledged: Set<Int>)
        case storing
        case stored
    }

    private var coordinator: CheckpointCoordinator
    private let configuration: CheckpointCoordinator.Configuration
    private let subtaskCount: Int
    private var random: SplitMix64
    private let seed: UInt64
    private var now: Int64 = 0
    private var isFaulty = true

    private var lastNumber: Int64
    private var pending: (number: Int64, phase: Phase)?
    private var kept: [Int64]
    /// The parts in flight, in no particular order.
    private var parts: [(number: Int64, subtask: Int)] = []
    private var lastOne: Int64?
    private var hasStopped = false
    private var unaligned: Int64?
    private(set) var unalignedCount = 0
    private(set) var completedCount = 0
    private(set) var timeoutCount = 0
    private(set) var failureCount = 0
    private(set) var removedCount = 0

    init(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        var configuration = CheckpointCoordinator.Configuration()
        configuration.interval = random.chance(percent: 80) ? Int64(random.next(in: 1..<200)) : nil
        configuration.timeout = Int64(random.next(in: 50..<400))
        configuration.minimumPause = Int64(random.next(in: 0..<100))
        configuration.alignmentTimeout = random.chance(percent: 30) ? .max : Int64(random.next(in: 1..<300))
        configuration.retainedCount = random.next(in: 1..<5)
        self.kept = (0..<random.next(in: 0..<6)).map { Int64($0 * 3 + 1) }
        self.lastNumber = (self.kept.last ?? 0) + Int64(random.next(in: 0..<4))
        self.subtaskCount = random.next(in: 1..<6)
        self.configuration = configuration
        self.coordinator = CheckpointCoordinator(
            configuration: configuration,
            subtaskCount: self.subtaskCount,
            retained: self.kept,
            lastNumber: self.lastNumber
        )
        self.random = random
        self.seed = seed
    }

    /// Injects faults for a while, then stops them and requires another checkpoint to complete.
    mutating func run() {
        for _ in 0..<600 { self.act() }
        self.isFaulty = false
        self.parts = []
        let before = self.completedCount
        let timeout = self.configuration.timeout + 2 * (self.configuration.interval ?? 0) + 10_000
        let deadline = self.now + timeout
        self.apply(.requested(now: self.now))
        while self.completedCount == before, self.now < deadline { self.act() }
        self.check(self.completedCount > before, "a checkpoint completes once the faults stop")
        self.check(
            self.kept.count <= self.configuration.retainedCount,
            "no more than the configured number are retained"
        )
        self.check(self.coordinator.newest == self.kept.last, "the newest is known")
        self.apply(.stopRequested(now: self.now))
        let end = self.now + timeout
        while !self.hasStopped, self.now < end { self.act() }
        self.check(self.hasStopped, "a stop completes once the faults stop")
    }

    private mutating func act() {
        self.now += Int64(self.random.next(in: 0..<12))
        switch self.random.next(in: 0..<20) {
        case 0..<8: self.apply(.tick(now: self.now))
        case 8 where self.random.chance(percent: 20): self.apply(.requested(now: self.now))
        case 9..<16: self.deliverPart()
        case 16 where self.isFaulty: self.applyStale()
        case 17 where self.isFaulty && self.random.chance(percent: 10):
            self.lastNumber += 1
            self.check(self.coordinator.takeNumber() == self.lastNumber, "a number is used once")
        default: self.endStore()
        }
    }

    private mutating func deliverPart() {
        guard !self.parts.isEmpty else { return }
        let part = self.parts.remove(at: self.random.next(in: 0..<self.parts.count))
        // Some parts are lost and some are duplicated.
        if self.isFaulty, self.random.chance(percent: 8) { return }
        if self.isFaulty, self.random.chance(percent: 10) { self.parts.append(part) }
        if let pending = self.pending, pending.number == part.number, case .pending(var acknowledged) = pending.phase {
            acknowledged.insert(part.subtask)
            self.pending?.phase = .pending(acknowledged: acknowledged)
        }
        self.apply(.acknowledged(part.number, subtask: part.subtask))
    }

    private mutating func endStore() {
        guard let pending = self.pending, case .storing = pending.phase else { return }
        if self.isFaulty, self.random.chance(percent: 40) {
            return self.apply(.storeFailed(pending.number, now: self.now))
        }
        self.pending?.phase = .stored
        self.apply(.stored(pending.number, now: self.now))
    }

    /// Applies an input for a checkpoint that has already ended or has not reached that phase.
    private mutating func applyStale() {
        if let pending = self.pending, case .pending = pending.phase, self.random.chance(percent: 50) {
            return self.apply(.stored(pending.number, now: self.now))
        }
        let number = Int64(self.random.next(in: 0..<Int(self.lastNumber + 3)))
        guard number != self.pending?.number else { return }
        switch self.random.next(in: 0..<3) {
        case 0: self.apply(.acknowledged(number, subtask: self.random.next(in: 0..<self.subtaskCount)))
        case 1: self.apply(.stored(number, now: self.now))
        default: self.apply(.storeFailed(number, now: self.now))
        }
    }

    private mutating func apply(_ input: CheckpointCoordinator.Input) {
        for effect in self.coordinator.step(input) { self.take(effect) }
        self.check(
            self.coordinator.pendingNumber == self.pending?.number,
            "at most one checkpoint is pending, and the coordinator knows which"
        )
    }

    private mutating func take(_ effect: CheckpointCoordinator.Effect) {
        switch effect {
        case .stop:
            self.check(!self.hasStopped, "the stream stops once")
            self.check(self.kept.last == self.lastOne, "a stop follows the final checkpoint")
            self.hasStopped = true
        case .failStop: self.check(false, "a stop fails only while faults occur")
        case .trigger(let number), .triggerLast(let number):
            if case .triggerLast = effect { self.lastOne = number }
            self.check(!self.hasStopped, "no checkpoint starts after a stop")
            self.check(self.pending == nil, "only one checkpoint is in progress at a time")
            self.check(number == self.lastNumber + 1, "a number is used once")
            self.lastNumber = number
            self.pending = (number, .pending(acknowledged: []))
            for subtask in 0..<self.subtaskCount { self.parts.append((number, subtask)) }
        case .unalign(let number):
            let isPending = if case .pending = self.pending?.phase { true } else { false }
            self.check(
                isPending && self.pending?.number == number,
                "only a checkpoint that waits for parts becomes unaligned"
            )
            self.check(self.unaligned != number, "a checkpoint becomes unaligned once")
            self.check(self.lastOne != number, "the final checkpoint stays aligned")
            self.unaligned = number
            self.unalignedCount += 1
        case .store(let number):
            guard let pending = self.pending, case .pending(let acknowledged) = pending.phase else {
                return self.check(false, "a checkpoint is stored once")
            }
            self.check(pending.number == number && acknowledged.count == self.subtaskCount, "all parts have arrived")
            self.pending?.phase = .storing
        case .complete(let number):
            guard let pending = self.pending, case .stored = pending.phase else {
                return self.check(false, "only a stored checkpoint completes")
            }
            self.check(pending.number == number, "only the pending checkpoint completes")
            self.pending = nil
            self.kept.append(number)
            self.completedCount += 1
        case .abandon(let number, let reason):
            self.check(self.pending?.number == number, "only the pending checkpoint is abandoned")
            self.pending = nil
            if reason == .timeout { self.timeoutCount += 1 } else { self.failureCount += 1 }
        case .remove(let number):
            self.check(self.kept.first == number && self.kept.count > 1, "the oldest is removed, never the newest")
            self.kept.removeFirst()
            self.removedCount += 1
        }
    }

    private func check(_ isTrue: Bool, _ promise: Comment) {
        #expect(isTrue, "\(promise): replay with seed \(self.seed)")
    }
}
