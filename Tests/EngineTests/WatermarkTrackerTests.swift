import CoreTypes
import Testing

@testable import Engine

@Suite struct WatermarkTrackerTests {
    @Test func `a watermark is the largest time minus the bound minus one`() {
        var tracker = WatermarkTracker(outOfOrdernessBound: 5)
        let split = tracker.addSplit()

        tracker.observe(100, in: split)
        tracker.observe(98, in: split)

        #expect(tracker.advance(isComplete: false) == 94)
        #expect(tracker.watermark(of: split) == 94)
        #expect(tracker.latest(of: split) == 100)
    }

    @Test func `the slowest split holds the watermark back`() {
        var tracker = WatermarkTracker(outOfOrdernessBound: 0)
        let (fast, slow) = (tracker.addSplit(), tracker.addSplit())

        tracker.observe(100, in: fast)
        tracker.observe(50, in: slow)

        #expect(tracker.advance(isComplete: false) == 49)
        #expect(tracker.slowest == slow)
    }

    @Test func `a split without event time holds back the watermark`() {
        var tracker = WatermarkTracker(outOfOrdernessBound: 0)
        let known = tracker.addSplit()
        _ = tracker.addSplit()

        tracker.observe(100, in: known)

        #expect(tracker.advance(isComplete: true) == WatermarkTracker.none)
    }

    @Test func `a split resumes from its checkpointed time`() {
        var tracker = WatermarkTracker(outOfOrdernessBound: 10)

        let split = tracker.addSplit(latest: 500)

        #expect(tracker.latest(of: split) == 500)
        #expect(tracker.advance(isComplete: false) == 489)
    }

    @Test func `a new or lagging split does not move the watermark back`() {
        var tracker = WatermarkTracker(outOfOrdernessBound: 0)
        tracker.observe(100, in: tracker.addSplit())
        #expect(tracker.advance(isComplete: false) == 99)

        tracker.observe(20, in: tracker.addSplit())

        #expect(tracker.advance(isComplete: false) == 99)
        #expect(tracker.current == 99)
    }

    @Test func `an idle split holds nothing back until its next record`() {
        var tracker = WatermarkTracker(outOfOrdernessBound: 0)
        let (busy, silent) = (tracker.addSplit(), tracker.addSplit())
        tracker.observe(100, in: busy)
        tracker.observe(10, in: silent)

        tracker.setIdle(silent)
        let whileIdle = tracker.advance(isComplete: false)
        tracker.observe(30, in: silent)
        tracker.observe(200, in: busy)
        let awake = tracker.advance(isComplete: false)

        #expect(whileIdle == 99)
        #expect(!tracker.isIdle(silent))
        #expect(awake == 99)
        #expect(tracker.slowest == silent)
    }

    @Test func `if every split is idle, the watermark advances to the greatest time`() {
        var tracker = WatermarkTracker(outOfOrdernessBound: 0)
        let (idle, finished) = (tracker.addSplit(latest: 10), tracker.addSplit(latest: 20))
        _ = tracker.advance(isComplete: false)

        tracker.setIdle(idle)
        tracker.finish(finished)

        #expect(tracker.isFullyIdle)
        #expect(tracker.advance(isComplete: true) == 19)
    }

    @Test func `an empty split does not keep windows open once all splits are idle`() {
        var tracker = WatermarkTracker(outOfOrdernessBound: 5)
        let (empty, full) = (tracker.addSplit(), tracker.addSplit())
        tracker.observe(300, in: full)
        #expect(tracker.advance(isComplete: false) == WatermarkTracker.none)

        tracker.setIdle(full)
        tracker.setIdle(empty)

        #expect(tracker.advance(isComplete: false) == 294)
    }

    @Test func `with unknown order, the watermark does not advance until all input is read`() {
        var tracker = WatermarkTracker(.unknown)
        let (first, second) = (tracker.addSplit(latest: 10), tracker.addSplit(latest: 20))
        tracker.observe(1_000, in: first)
        tracker.observe(1_000, in: second)
        tracker.finish(first)

        let before = tracker.advance(isComplete: true)
        tracker.finish(second)

        #expect(before == WatermarkTracker.none)
        #expect(tracker.advance(isComplete: false) == WatermarkTracker.none)
        #expect(tracker.advance(isComplete: true) == WatermarkTracker.end)
    }

    @Test func `with assumed order, the watermark lags by more than the observed disorder`() {
        var tracker = WatermarkTracker(.assumed)
        let split = tracker.addSplit()
        tracker.observe(1_000, in: split)
        #expect(tracker.advance(isComplete: false) == 999)

        tracker.observe(990, in: split)
        tracker.observe(2_000, in: split)

        #expect(tracker.advance(isComplete: false) == 1_959)
    }

    @Test func `the first late record is recorded only if order is assumed`() {
        let place = RecordPlace(resource: "a.jsonl", offset: 7)
        var assumed = WatermarkTracker(.assumed)
        var bounded = WatermarkTracker(.bounded(0))

        assumed.noteLate(5, at: place)
        assumed.noteLate(3, at: RecordPlace(resource: "a.jsonl", offset: 9))
        bounded.noteLate(5, at: place)

        #expect(assumed.firstLate == TimedPlace(place: place, time: 5))
        #expect(bounded.firstLate == nil)
    }

    @Test func `a split that was read to its end holds nothing back, and doesn't become idle`() {
        var tracker = WatermarkTracker(outOfOrdernessBound: 0)
        let (done, open) = (tracker.addSplit(latest: 10), tracker.addSplit(latest: 70))

        tracker.finish(done)
        tracker.setIdle(done)

        #expect(!tracker.isIdle(done))
        #expect(!tracker.isFullyIdle)
        #expect(tracker.advance(isComplete: true) == 69)
        #expect(tracker.slowest == open)
    }

    @Test func `time ends when every split is finished and no more will be added`() {
        var tracker = WatermarkTracker(outOfOrdernessBound: 0)
        tracker.finish(tracker.addSplit(latest: 10))

        #expect(tracker.advance(isComplete: false) == WatermarkTracker.none)
        #expect(tracker.advance(isComplete: true) == WatermarkTracker.end)
    }

    @Test(arguments: 0..<UInt64(300))
    func `the watermark follows the slowest active split and never decreases`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let bound = Int64(random.next(in: 0..<20))
        var tracker = WatermarkTracker(outOfOrdernessBound: bound)
        var model = SplitModel(bound: bound)

        for _ in 0..<200 {
            let split = model.splits.isEmpty ? nil : random.next(in: 0..<model.splits.count)
            switch (random.next(in: 0..<10), split) {
            case (0, _), (_, nil):
                let latest = random.chance(percent: 50) ? WatermarkTracker.none : Int64(random.next(in: -50..<300))
                #expect(tracker.addSplit(latest: latest) == model.splits.count)
                model.splits.append((latest, isActive: true, isFinished: false))
            case (1, let split?):
                tracker.finish(split)
                model.splits[split].isActive = false
                model.splits[split].isFinished = true
            case (2, let split?):
                tracker.setIdle(split)
                model.splits[split].isActive = false
            case (_, let split?):
                let time = Int64(random.next(in: -100..<400))
                tracker.observe(time, in: split)
                model.splits[split].latest = max(model.splits[split].latest, time)
                model.splits[split].isActive = !model.splits[split].isFinished
            }
            let isComplete = random.chance(percent: 5)

            #expect(tracker.advance(isComplete: isComplete) == model.advance(isComplete), "seed \(seed)")
        }
    }
}

/// A simple reference model of the splits.
private struct SplitModel {
    let bound: Int64
    var splits: [(latest: Int64, isActive: Bool, isFinished: Bool)] = []
    private var current = Int64.min

    init(bound: Int64) {
        self.bound = bound
    }

    mutating func advance(_ isComplete: Bool) -> Int64 {
        if isComplete, self.splits.allSatisfy(\.isFinished) {
            self.current = .max
            return self.current
        }
        let active = self.splits.filter(\.isActive).map(\.latest)
        let isSilent = self.splits.contains { !$0.isFinished }
        if let reached = active.min() ?? (isSilent ? self.splits.map(\.latest).max() : nil), reached != .min {
            self.current = max(self.current, reached - self.bound - 1)
        }
        return self.current
    }
}

@Suite struct ChannelClockTests {
    @Test func `there is no watermark until every channel has sent one`() {
        var clock = ChannelClock(channelCount: 2)

        #expect(clock.advance(0, to: 100) == WatermarkTracker.none)
        #expect(clock.advance(1, to: 40) == 40)
    }

    @Test func `an idle channel is ignored, and does not move the watermark back when it resumes`() {
        var clock = ChannelClock(channelCount: 2)
        _ = clock.advance(0, to: 10)
        _ = clock.advance(1, to: 100)

        let whileIdle = clock.setIdle(0)
        let awake = clock.advance(0, to: 20)
        let further = clock.advance(1, to: 200)

        #expect(whileIdle == 100)
        #expect(awake == 100)
        #expect(further == 100)
        #expect(clock.advance(0, to: 150) == 150)
    }

    @Test func `a channel that is idle before its first watermark holds nothing back`() {
        var clock = ChannelClock(channelCount: 2)
        _ = clock.advance(1, to: 30)

        #expect(clock.setIdle(0) == 30)
        #expect(clock.advance(0, to: WatermarkTracker.none) == 30)
    }

    @Test func `if all channels are idle, the watermark advances to the greatest`() {
        var clock = ChannelClock(channelCount: 2)
        _ = clock.advance(0, to: 10)
        _ = clock.advance(1, to: 20)
        _ = clock.setIdle(1)

        #expect(clock.setIdle(0) == 20)
    }

    @Test func `a channel that has ended doesn't end time for idle ones`() {
        var clock = ChannelClock(channelCount: 2)
        _ = clock.advance(0, to: 10)
        _ = clock.advance(1, to: WatermarkTracker.end)
        _ = clock.setIdle(1)

        #expect(clock.setIdle(0) == 10)
    }

    @Test func `time ends with the last channel`() {
        var clock = ChannelClock(channelCount: 2)

        #expect(clock.advance(0, to: WatermarkTracker.end) == WatermarkTracker.none)
        #expect(clock.advance(1, to: WatermarkTracker.end) == WatermarkTracker.end)
    }

    @Test(arguments: 0..<UInt64(200))
    func `the watermark is the highest value that the minimum of the active channels has reached`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let count = random.next(in: 1..<5)
        var clock = ChannelClock(channelCount: count)
        var channels = Array(repeating: (watermark: Int64.min, isIdle: false), count: count)
        var expected = Int64.min

        for _ in 0..<100 {
            let channel = random.next(in: 0..<count)
            let found: Int64
            if random.chance(percent: 25) {
                found = clock.setIdle(channel)
                channels[channel].isIdle = true
            } else {
                // A channel may repeat a watermark or send an older one, which changes nothing.
                let watermark = Int64(random.next(in: 0..<1_000))
                found = clock.advance(channel, to: watermark)
                channels[channel] = (max(channels[channel].watermark, watermark), false)
            }
            let least = channels.filter { !$0.isIdle }.map(\.watermark).min()
            expected = max(expected, least ?? channels.map(\.watermark).max() ?? .min)

            #expect(found == expected, "seed \(seed)")
            #expect(clock.current == expected, "seed \(seed)")
        }
    }
}
