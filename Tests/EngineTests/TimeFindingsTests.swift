import Testing

@testable import Engine

@Suite struct TimeFindingsTests {
    private static let noon: Int64 = 1_709_640_000_000
    private let place = RecordPlace(resource: "events/0", offset: 30)

    @Test func `a record beyond the horizon does not advance time, and the first one is recorded`() {
        var tracker = WatermarkTracker(outOfOrdernessBound: 0)
        tracker.horizon = Self.noon + 86_400_000
        let split = tracker.addSplit()
        tracker.observe(Self.noon, in: split)

        let isWanted = tracker.observe(Self.noon + 86_400_001, in: split)
        tracker.findings.setPlace(self.place)
        let isWantedAgain = tracker.observe(Self.noon + 90_000_000, in: split)

        #expect(isWanted && !isWantedAgain)
        #expect(tracker.advance(isComplete: false) == Self.noon - 1)
        #expect(tracker.findings.future == TimedPlace(place: self.place, time: Self.noon + 86_400_001))
        #expect(tracker.findings.futureCount == 2)
    }

    @Test func `a split whose first record is in the future holds time back until another arrives`() {
        var tracker = WatermarkTracker(outOfOrdernessBound: 0)
        tracker.horizon = Self.noon

        let split = tracker.addSplit(latest: Self.noon + 1)

        #expect(tracker.advance(isComplete: false) == WatermarkTracker.none)
        tracker.observe(Self.noon - 5, in: split)
        #expect(tracker.advance(isComplete: false) == Self.noon - 6)
    }

    @Test func `the record that advanced time the most is recorded`() {
        var tracker = WatermarkTracker(outOfOrdernessBound: 0)
        let split = tracker.addSplit()
        for (offset, time) in [100, 200, 5_000, 5_100, 5_050, 6_000].enumerated() {
            guard tracker.observe(Int64(time), in: split) else { continue }
            tracker.findings.setPlace(RecordPlace(resource: "a", offset: Int64(offset)))
        }

        let leap = tracker.findings.leap

        #expect(leap?.from == 200)
        #expect(leap?.record == TimedPlace(place: RecordPlace(resource: "a", offset: 2), time: 5_000))
    }

    private static let times: [(Int64, TimeUnit?)] = [
        (1_709_640_000, .seconds), (1_709_640_000_000_000, .microseconds), (1_709_640_000_000_000_000, .nanoseconds),
        (1_709_640_000_000, nil), (0, nil), (60_000, nil), (86_400_000, nil), (-1_709_640_000, nil), (.min, nil),
    ]

    @Test(arguments: Self.times)
    func `a time in another unit is distinguished from milliseconds`(time: Int64, unit: TimeUnit?) {
        #expect(TimeUnit(seemingOf: time) == unit)
        #expect(unit == nil || unit?.milliseconds(of: time) == Self.noon)
    }
}
