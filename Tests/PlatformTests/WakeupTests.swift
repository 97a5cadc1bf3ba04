import Testing

@testable import Platform

/// Tests against the real clock.
///
/// They check only lower bounds, which a slow machine also meets.
@Suite struct WakeupTests {
    @Test func `a signal without a waiter ends only the next wait`() {
        let bell = Wakeup()
        bell.signal()
        bell.signal()

        let first = Self.duration { bell.wait(milliseconds: 3_600_000) }
        let second = Self.duration { bell.wait(milliseconds: 20) }

        #expect(first < .seconds(3_000))
        #expect(second >= .milliseconds(20))
    }

    @Test(arguments: [0, -1, -5_000, Int64.min] as [Int64])
    func `a zero or negative timeout returns immediately`(milliseconds: Int64) {
        let bell = Wakeup()

        #expect(Self.duration { bell.wait(milliseconds: milliseconds) } < .seconds(3_000))
    }

    @Test(arguments: [1, 30, 1_001] as [Int64])
    func `without a signal the wait lasts for the whole timeout`(milliseconds: Int64) {
        let bell = Wakeup()

        #expect(Self.duration { bell.wait(milliseconds: milliseconds) } >= .milliseconds(milliseconds))
    }

    @Test(arguments: [3_600_000, Int64.max])
    func `a signal from another thread ends a long wait`(milliseconds: Int64) throws {
        let (mine, other) = (Wakeup(), Wakeup())
        let threads = try PinnedThreads(count: 1, name: "weir-test") { _ in
            // Wait until the test is about to wait.
            other.wait()
            mine.signal()
        }

        let waited = Self.duration {
            other.signal()
            mine.wait(milliseconds: milliseconds)
        }
        threads.join()

        #expect(waited < .seconds(3_000))
    }
}

extension WakeupTests {
    private static func duration(_ body: () -> Void) -> Duration {
        ContinuousClock().measure(body)
    }
}
