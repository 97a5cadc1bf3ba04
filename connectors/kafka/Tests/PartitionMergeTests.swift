import ConnectorKit
import CoreTypes
import SeedKit
import Testing

@testable import KafkaConnector

struct PartitionMergeTests {
    private static let now: Int64 = 1_000_000_000

    private static let capacity = 1_000

    private var merge = PartitionMerge(memoryBytes: Self.capacity * PartitionMerge.messageBytes)

    init() { for _ in 0..<3 { self.merge.addPartition() } }

    private mutating func add(_ times: [Int64], to split: Int, from position: Int = 0, now: Int64 = Self.now) {
        for (index, time) in times.enumerated() {
            let message = unsafe StreamMessage(
                value: nil,
                key: nil,
                timestamp: time,
                position: Int64(position + index),
                split: split
            )
            self.merge.add(message, now: now)
        }
    }

    private mutating func release(after delay: Int64 = 0, unread: Set<Int> = []) -> [StreamMessage] {
        let block = MessageBlock(capacity: 64)
        self.merge.release(into: block, now: Self.now + delay, hasUnread: unread.contains)
        return (0..<block.count).map { block[$0] }
    }

    @Test mutating func `a recent message does not wait`() {
        self.add([Self.now - 10], to: 0)

        #expect(self.release().count == 1)
    }

    @Test mutating func `a burst of old messages waits for the other partitions to announce theirs`() {
        self.add([1_000], to: 0)

        #expect(self.release().isEmpty)
        #expect(self.release(after: PartitionMerge.settlingTime).count == 1)
    }

    @Test mutating func `a blocked partition delays the others only once`() {
        self.add([1_000, 5_000, 9_000], to: 0)

        #expect(self.release(after: 500, unread: [1]).isEmpty)
        #expect(self.release(after: 500 + PartitionMerge.waitLimit, unread: [1]).count == 3)
    }

    @Test mutating func `a timestamp in the future does not hold back its partition`() {
        self.add([1_000, Self.now + 7_200_000, 3_000], to: 0)
        self.add([2_000, 4_000], to: 1)

        #expect(self.release(after: PartitionMerge.settlingTime).map(\.split) == [0, 0, 1, 0, 1])
    }

    @Test mutating func `a full merge waits for no partition`() {
        self.add((0..<Int64(Self.capacity)).map { $0 }, to: 0)

        #expect(!self.release(unread: [1]).isEmpty)
    }

    @Test(arguments: Seeds.first(20))
    mutating func `pieces of partitions leave in the order of time and of each partition`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let logs = (0..<3).map { _ in (0..<200).map { _ in Int64.random(in: 0..<100_000, using: &random) }.sorted() }
        var (sent, released) = ([0, 0, 0], [StreamMessage]())

        while released.count < 600 {
            let split = Int.random(in: 0..<3, using: &random)
            let piece = Array(logs[split].dropFirst(sent[split]).prefix(.random(in: 1...80, using: &random)))
            self.add(piece, to: split, from: sent[split])
            sent[split] += piece.count
            released += self.release(after: PartitionMerge.settlingTime, unread: Set((0..<3).filter { sent[$0] < 200 }))
        }

        var newest: Int64 = 0
        for time in released.compactMap(\.timestamp) {
            #expect(time >= newest - PartitionMerge.tolerance)
            newest = max(newest, time)
        }
        for split in 0..<3 { #expect(released.filter { $0.split == split }.map(\.position) == Array(0..<200)) }
    }
}
