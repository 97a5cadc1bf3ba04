import CoreTypes
import EngineTestKit
import JobPlan
import SeedKit
import Testing

@testable import Engine

/// Tests incremental checkpoints that are written while the stream continues.
@Suite struct StreamCheckpointTests {
    /// A checkpoint, with the blocks that were read after it and their results.
    private struct Taken {
        let snapshot: StreamRun.Snapshot
        var blocks: [[StreamEvent]] = []
        var results: [FiredResult] = []
    }

    @Test(arguments: Seeds.first(10))
    func `a checkpoint in the middle of a block includes the records before it`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let shape = StreamShape.random(&random)
        let run = try StreamRun(shape, parallelism: random.next(in: 1..<4))
        var time = Int64(random.next(in: -100..<100))
        let block = StreamEvent.random(random.next(in: 70..<300), from: &time, disorder: shape.bound + 40, &random)
        let pauses = random.next(in: 1..<3)
        var taken: (snapshot: StreamRun.Snapshot, count: Int)?
        var before: [FiredResult] = []
        var pauseCount = 0

        try run.read(block) { count in
            pauseCount += 1
            guard pauseCount == pauses else { return }
            taken = (try run.snapshot(), count)
            before = run.takeResults()
        }
        try run.deliverAll()
        let after = run.takeResults()

        var model = WindowModel(shape)
        #expect((before + after).sorted() == model.read(block), "seed \(seed)")
        guard let taken else { return #expect(block.count <= 128) }
        let again = try StreamRun(shape, parallelism: random.next(in: 1..<5), from: taken.snapshot)
        try again.read(Array(block[taken.count...]))
        try again.deliverAll()
        #expect(again.takeResults() == after, "seed \(seed)")
    }

    @Test(arguments: Seeds.first(25))
    func `records read while a checkpoint is written are included only in the next one`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let shape = StreamShape.random(&random)
        var parallelism = random.next(in: 1..<4)
        var run = try StreamRun(shape, parallelism: parallelism)
        var model = WindowModel(shape)
        var time = Int64(random.next(in: -100..<100))
        var taken: [Taken] = []

        for _ in 0..<random.next(in: 1..<8) {
            let frozen = try run.freeze()
            var checkpoint = Taken(snapshot: frozen)
            for _ in 0..<random.next(in: 0..<6) {
                let disorder = shape.bound + Int64(random.next(in: 0..<40))
                let block = StreamEvent.random(random.next(in: 1..<15), from: &time, disorder: disorder, &random)
                try run.read(block)
                try run.deliverAll()
                let results = run.takeResults()
                #expect(results == model.read(block), "seed \(seed)")
                checkpoint.blocks.append(block)
                checkpoint.results += results
                try run.tidySome(&random)
                for index in taken.indices {
                    taken[index].blocks.append(block)
                    taken[index].results += results
                }
            }
            let isStored = random.chance(percent: 70)
            let snapshot = try run.settle(frozen, isStored: isStored)
            guard isStored else { continue }
            taken.append(Taken(snapshot: snapshot, blocks: checkpoint.blocks, results: checkpoint.results))
            try run.tidySome(&random)
            guard random.chance(percent: 20), checkpoint.blocks.isEmpty else { continue }
            // Also test after a restart.
            if random.chance(percent: 50) { parallelism = random.next(in: 1..<4) }
            let isSame = snapshot.states.count == parallelism
            let restoring: StreamRun.Restoring = random.chance(percent: 50) ? .lazily : .keepingPieces
            run = try StreamRun(
                shape,
                parallelism: parallelism,
                from: snapshot,
                restoring: isSame ? restoring : .restarted
            )
        }
        for checkpoint in taken {
            let again = try StreamRun(shape, parallelism: random.next(in: 1..<5), from: checkpoint.snapshot)
            var results: [FiredResult] = []
            for block in checkpoint.blocks {
                try again.read(block)
                try again.deliverAll()
                results += again.takeResults()
            }
            #expect(results == checkpoint.results, "seed \(seed)")
        }
    }

    @Test func `a checkpoint writes the keys that changed since the previous one`() throws {
        let shape = StreamShape(window: .tumbling(size: 1_000_000, offset: 0))
        let run = try StreamRun(shape, parallelism: 2)
        try run.read(Self.events(0..<2_000))

        let counts = try [0, 20, 0, 30].map { changed in
            try run.read(Self.events(0..<changed))
            let count = try run.snapshot().writtenKeyCount
            while try run.keepers.reduce(false, { try $1.stage.tidy() || $0 }) {}
            return count
        }

        #expect(counts == [2_000, 20, 0, 30])
    }

    @Test func `the checkpoint after an aborted one also writes the aborted changes`() throws {
        let shape = StreamShape(window: .tumbling(size: 1_000_000, offset: 0))
        let run = try StreamRun(shape, parallelism: 1)
        try run.read(Self.events(0..<100))
        _ = try run.snapshot()
        try run.read(Self.events(0..<10))
        _ = try run.settle(try run.freeze(), isStored: false)
        try run.read(Self.events(5..<15))

        let written = try run.snapshot().writtenKeyCount

        #expect((15...20).contains(written))
    }

    @Test(arguments: [StreamRun.Restoring.keepingPieces, .lazily])
    func `state restored at the same parallelism is not written again`(restoring: StreamRun.Restoring) throws {
        let shape = StreamShape(window: .tumbling(size: 1_000_000, offset: 0))
        let before = try StreamRun(shape, parallelism: 2)
        try before.read(Self.events(0..<500))
        _ = try before.snapshot()
        try before.read(Self.events(0..<5))
        let snapshot = try before.snapshot()

        let after = try StreamRun(shape, parallelism: 2, from: snapshot, restoring: restoring)
        try after.read(Self.events(7..<10))

        #expect(try after.snapshot().writtenKeyCount == 3)
    }

    @Test(arguments: 0..<UInt64(10))
    func `a slice's state stays in few pieces after any number of checkpoints`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let shape = StreamShape(window: .tumbling(size: 1_000_000, offset: 0))
        let run = try StreamRun(shape, parallelism: 1)
        let share = random.next(in: 1..<200)
        var pieceCounts: [Int] = []
        var keyCounts: [Int] = []
        var written = 0

        for _ in 0..<100 {
            let first = random.next(in: 0..<(201 - share))
            try run.read(Self.events(first..<first + share))
            let snapshot = try run.snapshot()
            while try run.keepers[0].stage.tidy() {}
            pieceCounts.append(snapshot.pieces[0].count)
            keyCounts.append(snapshot.pieces[0].reduce(0) { $0 + $1.keyCount })
            written += snapshot.writtenKeyCount
        }

        #expect(pieceCounts.allSatisfy { $0 <= 18 }, "seed \(seed)")
        #expect(keyCounts.allSatisfy { $0 <= 2 * 200 + share + 200 }, "seed \(seed)")
        #expect(written <= 100 * share * 4 + 200 * 100 / 8, "seed \(seed)")
    }

    @Test(arguments: Seeds.first(3).map { ($0, false) } + Seeds.first(1).map { ($0, true) })
    func `sessions are swept, and restore after aborted checkpoints`(seed: UInt64, isOnDisk: Bool) throws {
        var random = SplitMix64(seed: seed)
        let shape = StreamShape(window: .session(gap: 400), tableBytes: isOnDisk ? 16_384 : nil)
        let run = try StreamRun(shape, parallelism: 1)
        try run.read((0..<300).map { StreamEvent(key: "key \($0)", value: 1, time: Int64($0)) })
        var snapshot = try run.snapshot()
        var largest = 0
        for time in stride(from: Int64(300), to: isOnDisk ? 540 : 1_200, by: 3) {
            try run.read((0..<4).map { _ in StreamEvent(key: "key \(random.next(in: 0..<300))", value: 1, time: time) })
            try run.deliverAll()
            // A third abort in a row would lead to a full checkpoint.
            if random.chance(percent: 20) { _ = try run.settle(try run.freeze(), isStored: false) }
            snapshot = try run.snapshot()
            var written = 0
            for piece in snapshot.pieces.joined() { try piece.content?.encode { written += $0.count } }
            largest = max(largest, written)
        }
        _ = run.takeResults()
        let wasOnDisk: Bool = run.keepers[0].stage.stored != nil

        let again = try StreamRun(shape, parallelism: 2, from: snapshot)
        for stream in [run, again] {
            try stream.read([StreamEvent(key: "last", value: 1, time: 10_000)])
            try stream.deliverAll()
        }

        let results = run.takeResults()
        #expect(results.count > 200 && again.takeResults() == results, "seed \(seed)")
        #expect(wasOnDisk == isOnDisk && snapshot.pieces[0].allSatisfy { $0.id.checkpoint > 1 }, "seed \(seed)")
        #expect(largest * 4 < snapshot.states.joined().reduce(0) { $0 + $1.chunk.count }, "seed \(seed)")
    }

    private static func events(_ keys: Range<Int>) -> [StreamEvent] {
        keys.map { StreamEvent(key: "key \($0)", value: 1, time: 5) }
    }
}
