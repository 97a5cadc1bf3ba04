import Testing

@testable import JobsCore

@Suite struct ProcessSharingTests {
    @Test func `a view that may have ended its process runs alone`() {
        var sharing = ProcessSharing(isShared: true)

        sharing.note(.unsuitable, now: 0)

        #expect(!sharing.isShared)
    }

    @Test(arguments: [(Int64(1_000), false), (ProcessSharing.suspicionMilliseconds, true)])
    func `a disturbed view stays unless it is soon disturbed again`(delay: Int64, stays: Bool) {
        var sharing = ProcessSharing(isShared: true)

        sharing.note(.disturbed, now: 5)
        #expect(sharing.isShared)
        sharing.note(.disturbed, now: 5 + delay)

        #expect(sharing.isShared == stays)
    }
}
