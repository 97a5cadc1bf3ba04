import ClusterCore
import CoreTypes
import Testing

@Suite struct ClockComparisonTests {
    /// `periods`: For each how far the times in a node's messages are ahead.
    private static func warnings(_ periods: [[Int64]]) -> [Int64] {
        let own: Int64 = 1_700_000_000_000
        var comparison = ClockComparison()
        return periods.enumerated().flatMap { number, leads in
            for lead in leads { comparison.note(UInt64(own + lead), of: ReplicaID(node: 2), at: own) }
            return comparison.tick(now: Int64(number) * ClockComparison.periodMilliseconds).map(\.lead)
        }
    }

    @Test(arguments: [3_600_000, -3_600_000] as [Int64])
    func `a wrong clock is told once, and again when it was right in between`(lead: Int64) {
        #expect(Self.warnings([[lead], [], [lead], [lead], [0], [lead], [lead]]) == [lead, lead])
    }

    @Test func `messages that were long under way make no clock wrong`() {
        #expect(Self.warnings([[-60_000], [-60_000, -3], [-20_000, 40], [900], [900]]) == [])
    }
}
