import ClusterCore
import Testing

@Suite struct BusyWaitPolicyTests {
    private static func pollCount(gapNanoseconds: Int64, succeeds: Bool, takes nanoseconds: Int64 = 0) -> Int {
        var policy = BusyWaitPolicy()
        var count = 0
        for number in Int64(1)...10_000 where policy.shouldPoll(afterMessageAt: number * gapNanoseconds) {
            policy.finishPoll(hasMessage: succeeds, nanoseconds: nanoseconds)
            count += 1
        }
        return count
    }

    @Test func `occasional messages cause no polling`() {
        #expect(Self.pollCount(gapNanoseconds: 1_000_000, succeeds: true) == 0)
    }

    @Test func `a rapid exchange causes polling after each message except the first`() {
        #expect(Self.pollCount(gapNanoseconds: 100_000, succeeds: true) == 9_999)
    }

    @Test func `polling backs off when it finds nothing`() {
        #expect(Self.pollCount(gapNanoseconds: 300_000, succeeds: false) < 25)
    }

    @Test func `polling backs off when its thread is preempted`() {
        #expect(Self.pollCount(gapNanoseconds: 300_000, succeeds: true, takes: 3_000_000) < 25)
    }

    @Test func `every eighth message of a sequence is left to the event loop`() {
        var policy = BusyWaitPolicy()

        let left = (1...24).filter { _ in
            defer { policy.finishPoll(hasMessage: true, nanoseconds: 0) }
            return !policy.mayConsume
        }

        #expect(left == [8, 16, 24])
    }
}
