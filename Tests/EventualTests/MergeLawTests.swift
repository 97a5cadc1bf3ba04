import CoreTypes
import Engine
import Testing

@testable import EventualCore

/// The algebra of shards and deltas, without a network.
@Suite struct MergeLawTests {
    private enum Action: CaseIterable { case put, increment, remove }

    /// A set of shards that perform writes and record the resulting deltas.
    private struct History {
        var shards: [Shard]
        var deltas: [ShardDelta] = []

        init(writerCount: Int) { self.shards = Array(repeating: Shard(bucket: 0), count: writerCount) }

        mutating func perform(_ action: Action, on key: HashedKey, by index: Int) {
            let (writer, number) = (UInt64(index + 1) << 32, self.deltas.count)
            switch action {
            case .put:
                let content = Cell.Content.value([UInt8(number & 255)], stamp: UInt64(number % 3), expiry: Cell.never)
                self.shards[index].put(key, content, writer: writer)
            case .increment: self.shards[index].increment(key, by: Int128(number) - 2, writer: writer)
            case .remove: self.shards[index].remove(key, writer: writer)
            }
            self.deltas.append(self.shards[index].takeDelta())
        }

        mutating func copy(from source: Int, to index: Int) {
            let delta = self.shards[source].delta(since: self.shards[index].context)
            self.shards[index].merge(delta, writer: UInt64(index + 1) << 32)
            if self.shards[index].isDirty { self.deltas.append(self.shards[index].takeDelta()) }
        }
    }

    private struct State: Hashable {
        let cells: [HashedKey: [Cell]]
        let context: DotSet
        let digest: UInt64

        init(merging deltas: [ShardDelta]) {
            var shard = Shard(bucket: 0)
            for delta in deltas { shard.merge(delta) }
            self.cells = Dictionary(uniqueKeysWithValues: shard.table.entries.map { ($0.key, $0.cells) })
            (self.context, self.digest) = (shard.context, shard.digest)
        }
    }

    private static func permutations(of deltas: [ShardDelta]) -> [[ShardDelta]] {
        guard deltas.count > 1 else { return [deltas] }
        return deltas.indices.flatMap { index in
            var rest = deltas
            let first = rest.remove(at: index)
            return self.permutations(of: rest).map { [first] + $0 }
        }
    }

    /// Each of three steps has an action, one of two writers, and the choice of copying the other's state first.
    @Test func `every delivery order of every history of three writes gives the same state`() {
        let key = HashedKey([1])
        var diverging: [Int] = []

        for number in 0..<(12 * 12 * 12) {
            var history = History(writerCount: 2)
            for choice in [number % 12, number / 12 % 12, number / 144] {
                if choice & 2 != 0 { history.copy(from: 1 - choice & 1, to: choice & 1) }
                history.perform(Action.allCases[choice / 4], on: key, by: choice & 1)
            }
            let states = Self.permutations(of: history.deltas).map { State(merging: $0 + $0.prefix(1)) }
            let joined = State(merging: history.shards.map { $0.delta(since: DotSet()) })
            if states.contains(where: { $0 != joined }) { diverging.append(number) }
        }

        #expect(diverging == [])
    }

    @Test(arguments: 0..<20 as Range<UInt64>)
    func `random orders, repetitions and groupings of a long history give the same state`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        var history = History(writerCount: 5)
        for _ in 0..<300 {
            let writer = random.next(in: 0..<5)
            if random.chance(percent: 40) { history.copy(from: random.next(in: 0..<5), to: writer) }
            let key = HashedKey([UInt8(random.next(in: 0..<24))])
            history.perform(Action.allCases[random.next(in: 0..<3)], on: key, by: writer)
        }
        let shuffled = (history.deltas + history.deltas.prefix(100)).shuffled(using: &random)
        var groups = Array(repeating: Shard(bucket: 0), count: 4)
        for delta in shuffled { groups[random.next(in: 0..<4)].merge(delta) }

        let expected = State(merging: history.deltas)

        #expect(State(merging: shuffled) == expected)
        #expect(State(merging: groups.map { $0.delta(since: DotSet()) }) == expected)
        #expect(State(merging: history.shards.map { $0.delta(since: DotSet()) }) == expected)
    }

    @Test(arguments: 0..<10 as Range<UInt64>)
    func `a set of dots behaves like a set`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let all = (1...60).map { Dot(writer: UInt64($0 % 2), sequence: UInt64($0 + 1) / 2) }
        let left = all.filter { _ in random.chance(percent: 60) }.shuffled(using: &random)
        let right = all.filter { _ in random.chance(percent: 30) }
        var inserted = DotSet()

        for dot in left + left { inserted.insert(dot) }

        #expect(inserted == DotSet(left))
        #expect(all.filter(inserted.contains) == all.filter(left.contains))
        #expect(inserted.union(DotSet(right)) == DotSet(left + right))
        #expect(DotSet(left + right).subtracting(right) == DotSet(left.filter { !right.contains($0) }))
    }

    @Test func `the table finds every key after random insertions and removals`() {
        var random = SplitMix64(seed: 1)
        var table = EntryTable()
        var model: Set<HashedKey> = []
        var mistakes = 0

        for _ in 0..<5_000 {
            let key = HashedKey([UInt8(random.next(in: 0..<200))])
            let index = table.index(of: key)
            if (index != nil) != model.contains(key) { mistakes += 1 }
            if let index { table.remove(at: index) } else { _ = table.insert(key) }
            model.formSymmetricDifference([key])
        }

        #expect(mistakes == 0)
        #expect(Set(table.entries.map(\.key)) == model)
    }
}
