import CoreTypes
import DataService
import Testing

@testable import DataCore

/// A model of a stream's runs, which deliver checkpoints to a queue, crash between parts, and overlap.
private final class StreamWorld {
    final class Run {
        var session: SinkSession
        let owner: UInt64
        var next: Int
        var hasOpened = false
        var isBusy = false

        init(_ session: SinkSession, owner: UInt64, restoring checkpoint: Int) {
            (self.session, self.owner, self.next) = (session, owner, checkpoint)
        }
    }

    let log: ScriptedLog
    let queue: DataKey
    private let marker: DataKey

    /// The records of the checkpoints that exist; checkpoint N has index N - 1.
    private(set) var checkpoints: [[[UInt8]]] = []
    private var runs: [Run] = []
    private var ownerCount: UInt64 = 0
    private var depth = 0
    private(set) var counts: [String: Int] = [:]

    init(seed: UInt64) throws {
        self.log = ScriptedLog(seed: seed)
        self.queue = try #require(DataKey(queue: "out"))
        self.marker = try #require(DataKey("sink", [1]))
        self.log.hasFaults = true
        self.log.interleave = { [unowned self] in if self.log.number(below: 8) == 0 { self.act() } }
        self.log.inspect = { [unowned self] _ in self.checkMarker(seed: seed) }
    }

    private var stored: SinkMarker? { self.log.store[self.marker].flatMap { SinkMarker($0.value) } }

    /// Checks that the queue holds exactly the records that the marker covers, in order.
    private func checkMarker(seed: UInt64) {
        guard let stored else { return }
        var covered = Array(self.checkpoints.prefix(Int(stored.completed)).joined())
        if stored.partial > 0 { covered += self.checkpoints[Int(stored.partial) - 1].prefix(Int(stored.recordCount)) }
        #expect(self.log.contents(of: self.queue) == covered, "seed \(seed)")
    }

    func act() {
        guard self.depth < 3 else { return }
        self.depth += 1
        defer { self.depth -= 1 }
        if self.runs.isEmpty || self.log.number(below: 6) == 0 {
            let isOlder = self.log.number(below: 4) == 0
            self.start(restoring: isOlder ? self.log.number(below: self.checkpoints.count + 1) : self.checkpoints.count)
        }
        let run = self.runs[self.log.number(below: self.runs.count)]
        if !run.isBusy { self.advance(run) }
    }

    @discardableResult func start(restoring checkpoint: Int) -> Run {
        self.ownerCount += 1
        // Another version may divide a checkpoint differently.
        let limit = 1 + self.log.number(below: 4)
        let session = SinkSession(self.log.client, marker: self.marker, owner: self.ownerCount, recordLimit: limit)
        self.runs = self.runs.suffix(2) + [Run(session, owner: self.ownerCount, restoring: checkpoint)]
        return self.runs[self.runs.count - 1]
    }

    /// Delivers the run's current checkpoint, and then takes the next checkpoint if this is the newest run.
    func advance(_ run: Run) {
        run.isBusy = true
        defer { run.isBusy = false }
        let isZombie = run.hasOpened && self.stored?.owner != run.owner
        do throws(StoreFailure) {
            let marker = try run.session.open()
            #expect(!isZombie)
            run.hasOpened = true
            if marker.partial > 0 { self.counts["resumed", default: 0] += 1 }
            if max(marker.completed, marker.partial) > run.next { self.counts["older", default: 0] += 1 }
            // The engine refuses a checkpoint that is older than a part which was delivered.
            guard marker.partial <= run.next else { return }
            var records = (run.next == 0 ? [] : self.checkpoints[run.next - 1]).makeIterator()
            try run.session.deliver(checkpoint: Int64(run.next), after: marker) { [queue] in
                records.next().map { .append(queue, $0, milliseconds: 0) }
            }
        } catch {
            if !error.isTransient { self.counts["fenced", default: 0] += 1 }
            return
        }
        guard self.log.hasFaults, run === self.runs.last, run.next == self.checkpoints.count else { return }
        run.next += 1
        self.checkpoints.append((0..<self.log.number(below: 9)).map { [UInt8(run.next), UInt8($0)] })
    }
}

@Suite struct SinkSessionTests {
    @Test func `checkpoints arrive once and in order under crashes, zombies and restores of older checkpoints`() throws
    {
        var counts: [String: Int] = [:]
        for seed in UInt64(1)...60 {
            let world = try StreamWorld(seed: seed)
            for _ in 0..<60 { world.act() }

            world.log.hasFaults = false
            world.advance(world.start(restoring: world.checkpoints.count))

            #expect(world.log.contents(of: world.queue) == Array(world.checkpoints.joined()), "seed \(seed)")
            counts.merge(world.counts, uniquingKeysWith: +)
        }
        for event in ["resumed", "older", "fenced"] { #expect(counts[event, default: 0] > 60, "\(event)") }
    }

    /// Runs a batch job once, with its records in random order.
    private static func runBatch(_ log: ScriptedLog, epoch: UInt64, to queue: DataKey) throws {
        let marker = try #require(DataKey("journal-1", [1]))
        var session = SinkSession(log.client, marker: marker, owner: epoch, epoch: epoch, recordLimit: 2)
        var rest = Array(UInt8(0)..<12).shuffled(using: &log.random)[...]
        let chunks = { () throws(StoreFailure) -> [UInt8]? in
            let chunk = Array(rest.prefix(1 + log.number(below: 4)))
            rest = rest.dropFirst(chunk.count)
            return chunk.isEmpty ? nil : chunk
        }
        try session.deliverStaged(chunks) { chunks in
            var pending: [UInt8] = []
            return { () throws(StoreFailure) in
                if pending.isEmpty { pending = try chunks() ?? [] }
                return pending.isEmpty ? nil : .append(queue, [pending.removeFirst()], milliseconds: 0)
            }
        }
    }

    @Test func `a batch job that runs again in another order writes each record once`() throws {
        let queue = try #require(DataKey(queue: "out"))
        for seed in UInt64(1)...60 {
            let log = ScriptedLog(seed: seed)
            var epoch: UInt64 = 0
            let run = {
                epoch += 1
                try Self.runBatch(log, epoch: epoch, to: queue)
            }
            log.interleave = { if epoch < 6, log.number(below: 12) == 0 { try? run() } }
            log.hasFaults = true
            for _ in 0..<3 { try? run() }

            log.hasFaults = false
            try run()

            let written = log.contents(of: queue).joined().sorted()
            #expect(written == Array(UInt8(0)..<12), "seed \(seed)")
            log.interleave = {}
        }
    }

    @Test func `a run of an earlier epoch cannot take the marker`() throws {
        let (log, marker) = (ScriptedLog(), try #require(DataKey("sink", [1])))
        var new = SinkSession(log.client, marker: marker, owner: 1, epoch: 5)
        var old = SinkSession(log.client, marker: marker, owner: 2, epoch: 4)
        _ = try new.open()

        #expect(throws: StoreFailure.self) { try old.open() }
        _ = try new.open()
    }
}
