import Testing

@testable import JobsCore

@Suite struct MarkerRenewalTests {
    private static let hour: Int64 = 3_600_000

    @Test func `an existing marker is renewed immediately, because its age is unknown`() {
        #expect(MarkerRenewal<String>().isDue("alerts", now: 5))
    }

    @Test func `an active sink needs no renewal, and an idle sink is renewed every six hours`() {
        var renewal = MarkerRenewal<String>()
        var renewals: [String: Int] = [:]

        for hour in 0..<(8 * 24) {
            let now = Int64(hour) * Self.hour
            renewal.noteMove(of: "output", now: now)
            for sink in ["output", "alerts"] where renewal.isDue(sink, now: now) {
                renewals[sink, default: 0] += 1
                renewal.noteMove(of: sink, now: now)
            }
        }

        #expect(renewals == ["alerts": 32])
    }

    @Test func `a failed renewal is retried soon`() {
        var renewal = MarkerRenewal<String>()

        renewal.noteFailure(of: "alerts", now: 0)

        #expect(!renewal.isDue("alerts", now: 9 * 60_000))
        #expect(renewal.isDue("alerts", now: 10 * 60_000))
    }
}
