import CoreTypes
import JobPlan
import SeedKit
import Testing

@testable import Engine

@Suite struct PanePieceTests {
    private static let keyCount = 4_200

    private static func shape(_ window: WindowSpecification = .tumbling(size: 100, offset: 0)) -> StreamShape {
        var shape = StreamShape(window: window, allowedLateness: 500, emitsPane: true)
        shape.trigger.earlyMilliseconds = 1
        return shape
    }

    private static func events(_ keys: some Sequence<Int>, at time: Int64 = 5) -> [StreamEvent] {
        keys.map { StreamEvent(key: $0 % 5 == 0 ? "a key that is not inline \($0)" : "k\($0)", value: 1, time: time) }
    }

    private static func pieces(_ snapshot: StreamRun.Snapshot) -> [StatePiece] {
        snapshot.pieces.joined().filter { PanePiece.named($0.name) != nil }
    }

    @Test(arguments: ["early", "late", "gathered"])
    func `restarts and aborted checkpoints do not change any firing`(kind: String) throws {
        var random = SplitMix64(seed: UInt64(kind.count))
        var shape = Self.shape()
        shape.trigger.firesOnEachLateRecord = kind != "gathered"
        let model = try StreamRun(shape, parallelism: 1)
        var run = try StreamRun(shape, parallelism: 1)
        var now: Int64 = 0
        func read(_ events: [StreamEvent], ticks: Bool = true) throws {
            now += 10
            for each in [model, run] {
                try each.read(events)
                each.ship()
                // A restored stage fires at its first tick, so only the ticks that both runs obey are delivered.
                for keeper in each.keepers { keeper.stage.firedEarlyAt = 0 }
                if ticks { try each.pass(clock: now) } else { try each.deliverAll() }
            }
            let isSame: Bool = run.takeResults() == model.takeResults()
            #expect(isSame, "at \(now)")
        }
        if kind != "early" { try read(Self.events([0], at: 150)) }
        try read(Self.events(0..<Self.keyCount))
        #expect(Self.pieces(try run.snapshot()).map(\.name) == ["\(kind)/100"])

        let restarts: [(StreamRun.Restoring, Int)] = [
            (.lazily, 1), (.keepingPieces, 1), (.lazilyOnce, 1), (.restarted, 2), (.restarted, 1),
        ]
        for (restoring, parallelism) in restarts {
            for _ in 0..<5 {
                let frozen = try run.freeze()
                let keys = (0..<60).map { _ in random.next(in: 0..<Self.keyCount + 500) }
                try read(Self.events(keys), ticks: random.chance(percent: 50))
                _ = try run.settle(frozen, isStored: random.chance(percent: 50))
            }
            run = try StreamRun(shape, parallelism: parallelism, from: try run.snapshot(), restoring: restoring)
        }
        try read(Self.events(0..<Self.keyCount))
        try read(Self.events([0], at: 1_000))

        #expect(Self.pieces(try run.snapshot()).isEmpty)
    }

    @Test func `small changes are swept without a full write, even if the table grows or checkpoints abort`() throws {
        var random = SplitMix64(seed: 1)
        var run = try StreamRun(Self.shape(), parallelism: 1)
        var firings: [String: Int64] = [:]
        func fire(_ keys: Set<Int>, at now: Int) throws {
            let events = Self.events(keys.sorted())
            for event in events { firings[event.key, default: 0] += 1 }
            try run.read(events)
            try run.pass(clock: Int64(now))
            let results = run.takeResults()
            let areRight: Bool = results.allSatisfy { -$0.numbers[0] == firings[$0.key] }
            #expect(areRight && results.count == keys.count)
        }
        try fire(Set(0..<Self.keyCount), at: 1)
        var snapshot = try run.snapshot()
        run = try StreamRun(Self.shape(), parallelism: 1, from: snapshot, restoring: .lazily)

        for step in 0..<40 {
            let added = (0..<25).map { 5 * (Self.keyCount + 25 * step + $0) }
            try fire(Set(added + (0..<175).map { _ in random.next(in: 0..<Self.keyCount) }), at: step + 2)
            if random.chance(percent: 30) { _ = try run.settle(try run.freeze(), isStored: false) }
            let frozen = try run.freeze()
            var byteCount = 0
            for piece in frozen.pieces[0].prefix(1) + Self.pieces(frozen) {
                try piece.content?.encode { byteCount += $0.count }
            }
            #expect(byteCount < 200 * 4 * 60)
            snapshot = try run.settle(frozen, isStored: true)
        }

        #expect(Self.pieces(snapshot).reduce(0) { $0 + $1.keyCount } < 3 * firings.count)
        #expect(Self.pieces(snapshot).allSatisfy { $0.id.checkpoint > 1 })
        run = try StreamRun(Self.shape(), parallelism: 1, from: snapshot)
        try fire(Set(0..<Self.keyCount), at: 100)
    }

    @Test func `a mixed cluster moves the counts back to the first piece`() throws {
        var run = try StreamRun(Self.shape(), parallelism: 1)
        try run.read(Self.events(0..<Self.keyCount))
        try run.pass(clock: 1)
        run = try StreamRun(Self.shape(), parallelism: 1, from: try run.snapshot(), restoring: .lazily)
        run.keepers[0].stage.writesPanePieces = false
        try run.read(Self.events([5]))

        let snapshot = try run.snapshot()

        #expect(Self.pieces(snapshot).isEmpty)
        run = try StreamRun(Self.shape(), parallelism: 1, from: snapshot)
        try run.pass(clock: 2)
        #expect(run.takeResults().map(\.numbers) == [[-2, 2, 2]])
    }

    @Test func `a large global window fires early for exactly the changed keys`() throws {
        let run = try StreamRun(Self.shape(.global), parallelism: 1)
        for (step, keys) in [Array(0..<Self.keyCount), [0, 63, 64, 1_023, 1_024, 4_199], [], [3_000]].enumerated() {
            try run.read(Self.events(keys))
            try run.pass(clock: Int64(step + 1))
            #expect(run.takeResults().map(\.key).sorted() == Self.events(keys).map(\.key).sorted())
        }
    }
}
