import Testing

@testable import PostgresConnector

struct UnsettledChangeTests {
    @Test func `a change settles only after a position that the reader has published after observing it`() {
        var change = UnsettledChange(CatalogFingerprint([:]), seenAt: 0)
        let limit = UnsettledChange.probeAgeLimit

        let answers = [(10, 10, limit), (20, 15, limit + 1), (30, 20, 2 * limit), (30, 21, 3 * limit)].map {
            change.settle(endOfLog: $0, confirmed: $1, at: $2)
        }

        #expect(answers == [false, false, false, true])
    }
}
