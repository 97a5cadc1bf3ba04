import ClusterCore
import CoreTypes
import Testing

@Suite struct ClockComparisonTests {
    /// Returns the clock skews that cause a warning.
    ///
    /// Each element of `periods` lists how far the timestamps of a node's messages are ahead during one period.
    private static func warnings(_ periods: [[Int64]]) -> [Int64] {
        let own: Int64 = 1_700_000_000_000
        var comparison = ClockComparison()
        return periods.enumerated().flatMap { number, leads in
            for lead in leads { comparison.note(UInt64(own + lead), of: ReplicaID(node: 2), at: own) }
            return comparison.tick(now: Int64(number) * ClockComparison.periodMilliseconds).map(\.lead)
        }
    }

    @Test(arguments: [3_600_000, -3_600_000] as [Int64])
    func `clock skew is reported once, and again only after the clock was correct`(lead: Int64) {
        #expect(Self.warnings([[lead], [], [lead], [lead], [0], [lead], [lead]]) == [lead, lead])
    }

    @Test func `delayed messages do not cause a clock skew warning`() {
        #expect(Self.warnings([[-60_000], [-60_000, -3], [-20_000, 40], [900], [900]]) == [])
    }
}
