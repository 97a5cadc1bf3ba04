import JobsCore
import Pieces
import Testing

struct StateComparisonTests {
    private let stored = StateComparison.Side(
        "shop",
        StateSignatures(["sum": "keys a", "count": "keys b"]),
        parallelism: 2
    )
    private let changed = StateComparison.Side(
        "shop",
        StateSignatures(["sum": "keys a", "count": "keys c"]),
        parallelism: 2
    )

    @Test(arguments: [false, true])
    func `a changed operator loses its state only with consent`(allowsDrop: Bool) {
        let comparison = StateComparison(7, self.stored, with: self.changed, allowsDrop: allowsDrop)

        #expect(comparison.lost == ["count"])
        #expect((comparison.refusal(snapshotAdvice: nil, channelsPrefix: "")?.message == nil) == allowsDrop)
    }

    @Test func `consent does not drop the rows of a database's snapshot`() {
        let comparison = StateComparison(7, self.stored, with: self.changed, allowsDrop: true)

        #expect(comparison.refusal(snapshotAdvice: "read it again", channelsPrefix: "")?.needsSnapshot == true)
    }

    @Test func `records in flight need their original parallelism`() {
        var stored = StateComparison.Side("shop", StateSignatures([:]), parallelism: 3)
        stored.channelIDs = ["sum"]
        let comparison = StateComparison(7, stored, with: self.stored, allowsDrop: true)

        let message = comparison.refusal(snapshotAdvice: nil, channelsPrefix: "")?.message
        #expect(message?.contains("--parallelism 3") == true)
    }

    @Test(arguments: [false, true]) func `a changed definition is refused unless its state is kept`(keepsState: Bool) {
        var stored = self.stored
        stored.fingerprints = ["sum": ["rate": 1], "count": ["limit": 1]]
        stored.occupiedIDs = ["sum"]
        let comparison = StateComparison(7, stored, with: self.stored, allowsDrop: false, keepsState: keepsState)

        let message = comparison.refusal(snapshotAdvice: nil, channelsPrefix: "")?.message

        #expect(message?.hasPrefix("cannot resume: rate changed since checkpoint 7") == (keepsState ? nil : true))
    }
}
