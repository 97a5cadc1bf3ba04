import CoreTypes
import Engine
import Testing

@Suite struct FutureTimesTests {
    private static let noon: Int64 = 1_709_640_000_000

    private func makeTracker(splitCount: Int) -> WatermarkTracker {
        var tracker = WatermarkTracker(outOfOrdernessBound: 2_000)
        tracker.future.present = Self.noon + 1_000
        for _ in 0..<splitCount { _ = tracker.addSplit() }
        return tracker
    }

    @Test(arguments: 0..<20)
    func `fast clocks never move the watermark of a live source past the clock`(seed: Int) {
        var random = SplitMix64(seed: UInt64(seed))
        var (tracker, now) = (self.makeTracker(splitCount: 3), Self.noon)
        tracker.observe(now, in: 0)
        tracker.noteCaughtUp()

        for _ in 0..<1_000 {
            now += .random(in: 0..<3_000, using: &random)
            tracker.future.present = now + 1_000
            let split = Int.random(in: 0..<3, using: &random)
            switch Int.random(in: 0..<4, using: &random) {
            case 0: tracker.observe(now, in: split)
            case 1: tracker.observe(now + 1 << Int.random(in: 10..<25, using: &random), in: split)
            case 2: tracker.setIdle(split)
            default: tracker.noteCaughtUp()
            }

            #expect(tracker.advance(isComplete: false) < now)
        }
    }

    @Test(arguments: [1, 10, 5_000] as [Int64])
    func `a replay that passes the present reaches its last time`(count: Int64) {
        var tracker = self.makeTracker(splitCount: 1)

        for step in -10...count { tracker.observe(Self.noon + step * 10_000, in: 0) }
        tracker.noteCaughtUp()

        #expect(tracker.latest(of: 0) == Self.noon + count * 10_000)
    }

    @Test func `a future time within a backlog is discarded`() {
        var tracker = self.makeTracker(splitCount: 1)

        for hours: Int64 in [-3, 2, -2] { tracker.observe(Self.noon + hours * 3_600_000, in: 0) }
        tracker.noteCaughtUp()

        #expect(tracker.latest(of: 0) == Self.noon - 7_200_000)
    }

    @Test func `a future time advances a live source when the clock reaches it`() {
        var tracker = self.makeTracker(splitCount: 1)
        tracker.future.isLive = true
        tracker.observe(Self.noon + 30_000, in: 0)

        tracker.future.present = Self.noon + 40_000
        tracker.noteCaughtUp()

        #expect(tracker.latest(of: 0) == Self.noon + 30_000)
    }
}
