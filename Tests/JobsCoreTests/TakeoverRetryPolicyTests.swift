import Testing

@testable import JobsCore

@Suite struct TakeoverRetryPolicyTests {
    @Test func `a run that fails immediately after a takeover is retried for half a minute`() {
        var retryPolicy = TakeoverRetryPolicy(isTakenOver: true)

        var attemptCount = 1
        while retryPolicy.failed(after: .seconds(1)) { attemptCount += 1 }

        #expect(attemptCount == 15)
    }

    @Test func `neither a first run nor a run that worked for a while is retried`() {
        var first = TakeoverRetryPolicy(isTakenOver: false)
        var late = TakeoverRetryPolicy(isTakenOver: true)

        let attempts = (first: first.failed(after: .seconds(1)), late: late.failed(after: .seconds(5)))

        #expect(!attempts.first)
        #expect(!attempts.late)
    }
}
