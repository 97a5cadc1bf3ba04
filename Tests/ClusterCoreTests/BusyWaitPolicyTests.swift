import ClusterCore
import Testing

@Suite struct BusyWaitPolicyTests {
    private static func pollCount(gapNanoseconds: Int64, succeeds: Bool) -> Int {
        var policy = BusyWaitPolicy()
        var count = 0
        for number in Int64(1)...10_000 where policy.shouldPoll(afterMessageAt: number * gapNanoseconds) {
            policy.finishPoll(hasMessage: succeeds)
            count += 1
        }
        return count
    }

    @Test func `occasional messages cause no polling`() {
        #expect(Self.pollCount(gapNanoseconds: 1_000_000, succeeds: true) == 0)
    }

    @Test func `a rapid exchange is polled after each message but the first`() {
        #expect(Self.pollCount(gapNanoseconds: 100_000, succeeds: true) == 9_999)
    }

    @Test func `polling that fails becomes rare`() {
        #expect(Self.pollCount(gapNanoseconds: 300_000, succeeds: false) < 25)
    }
}
