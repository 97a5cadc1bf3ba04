import ConnectorKit
import CoreTypes
import EngineTestKit
import JobPlan
import SeedKit
import Testing

@testable import Engine

/// Tests the sweeps of a large slice, and the merges of its spilled layers.
@Suite struct SliceSweepTests {
    @Test(arguments: Seeds.first(1))
    func `steady updates never rewrite a slice, across aborted checkpoints and restores`(seed: UInt64) throws {
        var stream = try SweptStream(seed: seed)

        try stream.update { $0.pendingKeyCount > SweptStream.keyCount / 3 }
        try stream.restart(seed % 2 == 0 ? .lazily : .keepingPieces)
        try stream.finishSweep()
        try stream.restart(seed % 2 == 0 ? .keepingPieces : .lazily)
        try stream.finishSweep()

        #expect(stream.largestShare < 0.2, "seed \(seed)")
        // A sweep can keep one pending piece for each of the 64 partitions, besides the listed pieces.
        #expect(stream.largestPieceCount < 64 + 32, "seed \(seed)")
        #expect(try stream.restoresModel(parallelism: 3), "seed \(seed)")
    }

    @Test(arguments: [false, true])
    func `a full checkpoint during a sweep loses nothing, whether or not it is stored`(isStored: Bool) throws {
        var stream = try SweptStream(seed: 1)
        try stream.update { $0.pendingKeyCount > SweptStream.keyCount / 3 }

        for _ in 0..<(isStored ? 3 : 4) { try stream.checkpoint(isStored: false) }
        try stream.checkpoint(isStored: true)
        let hasEnded = stream.pendingKeyCount == 0
        try stream.finishSweep()

        #expect(hasEnded == isStored)
        #expect(try stream.restoresModel(parallelism: 2))
    }

    @Test func `a sweep continues after its slice has spilled`() throws {
        var stream = try SweptStream(seed: 2)
        try stream.update { $0.pendingKeyCount > SweptStream.keyCount / 3 }

        try stream.run.keepers[0].stage.sliced.spill(windowEnding: SweptStream.end)
        try stream.finishSweep()

        #expect(stream.largestShare < 0.2)
        #expect(try stream.restoresModel(parallelism: 2))
    }

    @Test(arguments: Seeds.first(1), [false, true])
    func `a sweep continues after spilled layers are merged during a checkpoint`(seed: UInt64, isStored: Bool) throws {
        var stream = try SweptStream(seed: seed)
        try stream.update { $0.pendingKeyCount > 0 }
        stream.spillsAlways = true
        try stream.update { $0.pendingKeyCount > SweptStream.keyCount / 8 }

        // Small changes let most checkpoints pass without a step of the sweep, which would freeze all layers.
        stream.changeLimit = 3
        while stream.merges.isEmpty {
            try #require(stream.pendingKeyCount > 0, "the sweep of seed \(seed) has ended before a merge")
            try stream.checkpoint(isStored: isStored) { try $0.mergeSweptLayers() }
            try stream.checkpoint(isStored: true)
        }
        let restoresDuringSweep = try stream.restoresModel(parallelism: 1)
        (stream.spillsAlways, stream.changeLimit) = (false, 50)
        try stream.finishSweep()

        // The step of a sweep follows the memory of the changes, which is coarse for a small table.
        #expect(stream.largestShare < 0.3, "seed \(seed)")
        #expect(try restoresDuringSweep && stream.restoresModel(parallelism: 2), "seed \(seed)")
    }

    @Test(arguments: Seeds.first(2), [StreamRun.Restoring.lazily, .keepingPieces])
    func `spilled layers that repeat their keys are merged across aborted checkpoints and a restore`(
        seed: UInt64,
        restoring: StreamRun.Restoring
    ) throws {
        var stream = try SweptStream(seed: seed, spillingTo: InMemorySpillStore())

        try stream.update { $0.merges.count > 0 }
        let restoresAfterMerge = try stream.restoresModel(parallelism: 2)
        try stream.restart(restoring)
        try stream.update { $0.merges.count > 1 }
        // The fourth attempt is written from the merged layers instead of referring to their pieces.
        for attempt in 1...4 { try stream.checkpoint(isStored: attempt == 4) }

        #expect(try restoresAfterMerge && stream.restoresModel(parallelism: 3), "seed \(seed)")
    }

    @Test(arguments: Seeds.first(3))
    func `a full disk during a merge fails the stage, and a restart loses nothing`(seed: UInt64) throws {
        var rehearsal = try SweptStream(seed: seed, spillingTo: InMemorySpillStore())
        try rehearsal.update { $0.merges.count > 0 }
        let calls = rehearsal.merges[0]
        let faults: [InMemorySpillStore.Fault] = [
            .makingRun(call: calls.runs - 20), .appending(call: calls.appends - 10), .finishing(call: calls.finishes),
        ]
        var stream = try SweptStream(seed: seed, spillingTo: InMemorySpillStore(fault: faults[Int(seed % 3)]))

        #expect(throws: EngineError.self, "seed \(seed)") { try stream.update { $0.merges.count > 0 } }
        try stream.restart(.lazily)
        try stream.update { $0.merges.count > 0 }

        #expect(try stream.restoresModel(parallelism: 2), "seed \(seed)")
    }

    @Test func `partitions without keys are written as a chunk that restores`() throws {
        let keeper = try StreamRun(SweptStream.shape, parallelism: 1).keepers[0]
        var chunks: [[UInt8]] = []

        try FrozenSlice(start: 0, box: keeper.stage.sliced.makeBox(), partitions: 0..<1).encode { chunks.append($0) }
        for chunk in chunks { try keeper.stage.restore(chunk, of: "slice/0") }

        #expect(chunks.count == 1)
    }
}

/// A stream with one long window, and a model of its records.
private struct SweptStream {
    static let keyCount = 8_000
    static let end: Int64 = 1_000_000
    static let shape = StreamShape(window: .tumbling(size: Self.end, offset: 0))

    private(set) var run: StreamRun
    private var random: SplitMix64
    private var events: [StreamEvent]
    private var stored: (snapshot: StreamRun.Snapshot, eventCount: Int, ids: Set<PieceID>)
    private(set) var pendingKeyCount = 0
    private(set) var largestPieceCount = 0
    /// The most bytes that a checkpoint has encoded, relative to the first one, which is full.
    private(set) var largestShare = 0.0
    private let fullBytes: Int
    private let keys: Range<Int>
    private let shape: StreamShape
    private let spill: InMemorySpillStore

    /// Whether the slice is spilled after every change.
    var spillsAlways = false
    var changeLimit = 50
    /// The calls that the spill store had received at the end of each merge of spilled layers.
    private(set) var merges: [InMemorySpillStore.Calls] = []

    /// Creates a stream, which has few keys and little memory if `spill` is given.
    init(seed: UInt64, spillingTo spill: InMemorySpillStore? = nil) throws {
        let keyCount = spill == nil ? Self.keyCount : 120
        self.keys = 0..<keyCount + keyCount / 80
        self.shape = StreamShape(window: Self.shape.window, tableBytes: spill == nil ? nil : 4_096)
        self.spill = spill ?? InMemorySpillStore()
        self.random = SplitMix64(seed: seed)
        self.run = try StreamRun(self.shape, parallelism: 1, spill: self.spill)
        self.events = (0..<keyCount).map { Self.event(key: $0, value: $0) }
        try self.run.read(self.events)
        let snapshot = try self.run.snapshot()
        self.stored = (snapshot, self.events.count, Set(snapshot.pieces[0].map(\.id)))
        self.fullBytes = snapshot.states[0].reduce(0) { $0 + $1.chunk.count }
    }

    private static func event(key: Int, value: Int) -> StreamEvent {
        StreamEvent(key: key % 50 == 0 ? "a key that is not inline \(key)" : "k\(key)", value: Int64(value), time: 5)
    }

    private mutating func change() throws {
        let added = (0..<self.random.next(in: 1..<(self.random.chance(percent: 30) ? 3 : self.changeLimit))).map {
            Self.event(key: self.random.next(in: self.keys), value: self.events.count + $0)
        }
        self.events += added
        let spilledCount = self.spilledCount
        try self.run.read(added)
        self.run.ship()
        try self.run.deliverAll()
        while self.random.chance(percent: 70), try self.run.keepers[0].stage.tidy() {}
        if self.spillsAlways { try self.run.keepers[0].stage.sliced.spill(windowEnding: Self.end) }
        if self.spilledCount < spilledCount { self.merges.append(self.spill.calls) }
    }

    private var spilledCount: Int { self.run.keepers[0].stage.sliced.slices.first?.layers.count { $0.box == nil } ?? 0 }

    /// Merges the layers that have pending pieces, however rarely they repeat a key, unless a checkpoint reads them.
    mutating func mergeSweptLayers() throws {
        let (keeper, spilledCount) = (self.run.keepers[0], self.spilledCount)
        let (layout, position) = (keeper.stage.sliced.layout, keeper.stage.sliced.slices.position(of: 0))
        let layers = keeper.stage.sliced.slices[position].layers.prefix(2)
        guard layers.count(where: { $0.writing == nil && !$0.pieces.pending.isEmpty }) == 2 else { return }
        func merge(to store: InMemorySpillStore) throws {
            var arena = Arena(limitBytes: 1 << 20)
            try keeper.stage.sliced.slices[position].mergeSpilled { tables throws(EngineError) in
                try SpilledTable(merging: tables, layout, to: store, arena: &arena)
            }
        }
        // A first attempt fails, and must leave neither a change nor a file.
        let full = InMemorySpillStore(fault: .appending(call: self.random.next(in: 1..<SpilledTable.partitionCount)))
        #expect(throws: EngineError.self) { try merge(to: full) }
        #expect(self.spilledCount == spilledCount && full.calls.alive == 0)
        try merge(to: self.spill)
        if self.spilledCount < spilledCount { self.merges.append(self.spill.calls) }
    }

    /// Takes a checkpoint, and calls `meanwhile` while it is in progress.
    mutating func checkpoint(isStored: Bool, meanwhile: (inout SweptStream) throws -> Void = { _ in }) throws {
        try self.change()
        let (frozen, eventCount) = (try self.run.freeze(), self.events.count)
        let pieces = frozen.pieces[0]
        try self.change()
        try meanwhile(&self)
        var byteCount = 0
        for piece in pieces { try piece.content?.encode { byteCount += $0.count } }
        let snapshot = try self.run.settle(frozen, isStored: isStored)
        try #require(self.stored.ids.isSuperset(of: pieces.flatMap { $0.isNew ? $0.absorbed : [$0.id] }))
        guard isStored else { return }
        self.stored = (snapshot, eventCount, Set(pieces.map(\.id)))
        self.pendingKeyCount = pieces.reduce(0) { $0 + ($1.name == StatePiece.pendingName ? $1.keyCount : 0) }
        self.largestPieceCount = max(self.largestPieceCount, pieces.count)
        self.largestShare = max(self.largestShare, Double(byteCount) / Double(self.fullBytes))
    }

    mutating func update(until isDone: (SweptStream) -> Bool) throws {
        while !isDone(self) {
            try #require(self.events.count < 5 * Self.keyCount, "a sweep or a merge has not started or ended")
            if self.random.chance(percent: 15) { try self.checkpoint(isStored: false) }
            try self.checkpoint(isStored: true)
        }
    }

    mutating func finishSweep() throws {
        try self.update { $0.pendingKeyCount > 0 }
        try self.update { $0.pendingKeyCount == 0 }
        #expect(self.stored.snapshot.pieces[0].reduce(0) { $0 + $1.keyCount } < Self.keyCount * 3 / 2)
    }

    mutating func restart(_ restoring: StreamRun.Restoring) throws {
        self.run = try StreamRun(
            self.shape,
            parallelism: 1,
            from: self.stored.snapshot,
            restoring: restoring,
            spill: self.spill
        )
        self.events.removeSubrange(self.stored.eventCount...)
        try self.checkpoint(isStored: true)
        // Pieces are not concatenated during a lazy restore, so a slow one would exceed the bound on their number.
        try self.run.keepers[0].stage.finishRestoring()
    }

    /// Returns whether the last stored checkpoint has exactly the values of each key, in their order of arrival.
    func restoresModel(parallelism: Int) throws -> Bool {
        let expected = Dictionary(grouping: self.events.prefix(self.stored.eventCount), by: \.key)
        var found: [String: [Int64]] = [:]
        for keeper in try StreamRun(Self.shape, parallelism: parallelism, from: self.stored.snapshot).keepers {
            keeper.stage.advance(to: Self.end)
            while try keeper.stage.step() {}
            for index in 0..<keeper.stage.output.count {
                unsafe keeper.stage.output.withRecord(index) { key, value, _ in
                    let name = unsafe key.map { unsafe String(decoding: $0, as: UTF8.self) } ?? ""
                    let text = unsafe value.map { unsafe String(decoding: $0, as: UTF8.self) } ?? ""
                    found[name, default: []] += text.split { !$0.isNumber }.dropFirst(2).compactMap { Int64($0) }
                }
            }
        }
        return found == expected.mapValues { $0.map(\.value) }
    }
}
