import CoreTypes
import QueryPlan
import Testing

@Suite struct JoinBalanceTests {
    private static let (partitionCount, shardCount, subtaskCount) = (16, 8, 4)

    /// Returns the rows of each channel, with a few oversized partitions.
    private static func rows(_ random: inout SplitMix64) -> [Int] {
        let hot = (0..<random.next(in: 0..<3)).map { _ in random.next(in: 0..<Self.partitionCount) }
        return (0..<Self.partitionCount * Self.shardCount).map {
            random.next(in: 0..<(hot.contains($0 % Self.partitionCount) ? 90_000 : 300))
        }
    }

    private static func balance(_ kind: JoinStep.Kind, _ probe: [Int], _ build: [Int]) -> JoinBalance {
        JoinBalance(
            kind,
            probe: probe,
            build: build,
            partitionCount: Self.partitionCount,
            subtaskCount: Self.subtaskCount
        )
    }

    @Test(arguments: 0..<UInt64(20)) func `two channels of a partition meet in exactly one subtask`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let (probe, build) = (Self.rows(&random), Self.rows(&random))

        let shares = Self.balance(.inner, probe, build).shares

        let pairs = shares.flatMap { share in
            share.probe.flatMap { left in
                share.build.filter { ($0 - left) % Self.partitionCount == 0 }.map { [left, $0] }
            }
        }
        #expect(Set(pairs).count == pairs.count && pairs.count == probe.count * Self.shardCount)
    }

    @Test(arguments: 0..<UInt64(20)) func `a side whose unmatched rows are output is never repeated`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let (probe, build) = (Self.rows(&random), Self.rows(&random))

        for kind in [JoinStep.Kind.full, .buildOuter, .buildAnti, .buildSemi] {
            #expect(Self.balance(kind, probe, build).shares.flatMap(\.build).sorted() == Array(build.indices))
        }
        for kind in [JoinStep.Kind.full, .probeAnti, .probeSemi, .probeOuter] {
            #expect(Self.balance(kind, probe, build).shares.flatMap(\.probe).sorted() == Array(probe.indices))
        }
    }

    @Test func `a full join spreads a hot key that the other side lacks`() {
        let probe = (0..<Self.partitionCount * Self.shardCount).map { $0 % Self.partitionCount == 3 ? 100_000 : 0 }

        let shares = Self.balance(.full, probe, probe.indices.map { $0 == 5 ? 1 : 0 }).shares

        #expect(shares.allSatisfy { $0.probe.reduce(0) { $0 + probe[$1] } == 200_000 })
    }

    @Test func `the rows of one hot key are spread over all subtasks`() {
        let probe = (0..<Self.partitionCount * Self.shardCount).map { $0 % Self.partitionCount == 3 ? 100_000 : 100 }

        let shares = Self.balance(.inner, probe, probe.map { _ in 10 }).shares

        #expect(shares.allSatisfy { $0.probe.reduce(0) { $0 + probe[$1] } < 220_000 })
    }
}
