import Testing

@testable import JobsCore

@Suite struct DeliveryRetryPolicyTests {
    private static let minute: Int64 = 60_000

    @Test func `pauses double up to a minute, and end after a quarter of an hour`() {
        var retryPolicy = DeliveryRetryPolicy(now: 0)
        var (now, pauses) = (Int64(0), [Int64]())

        while let pause = retryPolicy.pause(5_000, now: now, isStopping: false) {
            pauses.append(pause)
            now += pause
        }

        #expect(pauses.prefix(6) == [5_000, 10_000, 20_000, 40_000, 60_000, 60_000])
        #expect((14 * Self.minute...15 * Self.minute).contains(now))
    }

    @Test func `a pause is never shorter than the error requests`() {
        var retryPolicy = DeliveryRetryPolicy(now: 0)

        #expect(retryPolicy.pause(2 * Self.minute, now: 0, isStopping: false) == 2 * Self.minute)
    }

    @Test func `a stopping stream retries for only one more minute`() {
        var retryPolicy = DeliveryRetryPolicy(now: 0)
        _ = retryPolicy.pause(5_000, now: 10 * Self.minute, isStopping: false)

        #expect(retryPolicy.pause(5_000, now: 11 * Self.minute, isStopping: true) == 10_000)
        #expect(retryPolicy.pause(5_000, now: 12 * Self.minute, isStopping: true) == nil)
    }
}
