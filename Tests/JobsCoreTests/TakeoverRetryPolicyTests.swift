import Testing

@testable import JobsCore

@Suite struct TakeoverRetryPolicyTests {
    @Test func `what fails at once under another manager is tried for half a minute`() {
        var retryPolicy = TakeoverRetryPolicy(isTakenOver: true)

        var attemptCount = 1
        while retryPolicy.failed(after: .seconds(1)) { attemptCount += 1 }

        #expect(attemptCount == 15)
    }

    @Test func `a first run isn't tried again, nor one that had worked for a while`() {
        var first = TakeoverRetryPolicy(isTakenOver: false)
        var late = TakeoverRetryPolicy(isTakenOver: true)

        let attempts = (first: first.failed(after: .seconds(1)), late: late.failed(after: .seconds(5)))

        #expect(!attempts.first)
        #expect(!attempts.late)
    }
}
