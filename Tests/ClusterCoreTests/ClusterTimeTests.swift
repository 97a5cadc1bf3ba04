import ClusterCore
import CoreTypes
import Testing

@Suite struct ClusterTimeTests {
    private static let wall: Int64 = 1_700_000_000_000

    /// Returns the verdict of node 1, given how far the clocks of the other nodes are ahead of its own.
    private static func verdict(leads: Int64...) -> ClusterTime.Verdict? {
        var time = ClusterTime()
        for (index, lead) in leads.enumerated() {
            time.note(UInt64(self.wall + lead), of: ReplicaID(node: UInt32(index + 2)), at: 0)
        }
        return time.tick(now: 0, wall: self.wall, own: ReplicaID(node: 1))
    }

    @Test func `a slow clock is corrected to the median, and is named`() {
        let verdict = Self.verdict(leads: 300_000, 300_010)

        #expect(verdict?.agreedOrigin == Self.wall + 300_000)
        #expect(verdict?.problem?.hasPrefix("the clock of node 1 is 5 min") == true)
    }

    @Test func `one fast clock does not change the others`() {
        let verdict = Self.verdict(leads: -3, 300_000)

        #expect(verdict?.agreedOrigin == 0 && verdict?.latestOrigin == 0)
        #expect(verdict?.problem?.hasPrefix("the clock of node 3") == true)
    }

    @Test func `without a majority only the limit of future times moves`() {
        let verdict = Self.verdict(leads: 300_000)

        #expect(verdict?.agreedOrigin == 0 && verdict?.latestOrigin == Self.wall + 300_000)
    }

    @Test func `a message that a split has delayed is not evidence of a slow clock`() throws {
        var time = ClusterTime()
        time.note(UInt64(Self.wall), of: ReplicaID(node: 2), at: 0)

        time.note(UInt64(Self.wall + 100), of: ReplicaID(node: 2), at: 60_000)
        let verdict = time.tick(now: 60_000, wall: Self.wall + 60_000, own: ReplicaID(node: 1))

        #expect(try #require(verdict).problem == nil)
    }
}
