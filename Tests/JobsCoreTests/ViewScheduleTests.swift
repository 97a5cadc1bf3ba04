import JobsCore
import Testing

@Suite struct ViewScheduleTests {
    private var schedule = ViewSchedule(freshness: 100, idleInterval: 30_000, restored: ViewInput(entries: [:]), now: 0)

    /// Reports the progress of the sources, and returns whether a checkpoint was taken.
    private mutating func tick(
        _ now: Int64,
        covered: Int64?,
        activity: Int64 = 0,
        token: Int64 = 0,
        commits: Bool = true
    ) -> Bool {
        self.schedule.observe(coveredAt: covered, activity: activity, token: token, now: now)
        guard self.schedule.startsCheckpoint(now: now) else { return false }
        self.schedule.noteStarted()
        if commits { self.schedule.noteCommitted() }
        return true
    }

    @Test mutating func `a view checkpoints when it has caught up, after changes, and rarely while idle`() {
        let taken = [
            self.tick(200, covered: nil), self.tick(300, covered: 250), self.tick(9_000, covered: 8_000),
            self.tick(9_001, covered: 8_000, activity: 1), self.tick(9_050, covered: 8_000, activity: 2),
            self.tick(9_101, covered: 8_000, activity: 2), self.tick(39_101, covered: 39_000, activity: 2),
        ]

        #expect(taken == [false, true, false, true, false, true, true])
    }

    @Test mutating func `a build checkpoints rarely, but soon repeats the checkpoint that completes it`() {
        let taken = [
            self.tick(29_000, covered: nil), self.tick(30_000, covered: nil),
            self.tick(31_000, covered: 30_500, commits: false), self.tick(36_000, covered: 30_500),
        ]

        #expect(taken == [false, true, true, true])
    }

    @Test mutating func `the changes of an aborted checkpoint cause another one`() {
        let taken = [
            self.tick(1, covered: 0), self.tick(200, covered: 0, activity: 1, commits: false),
            self.tick(300, covered: 0, activity: 1), self.tick(400, covered: 0, activity: 1),
        ]

        #expect(taken == [true, true, true, false])
    }

    @Test mutating func `a request needs evidence from after the next listing of splits`() {
        var taken = [
            self.tick(1, covered: 0), self.tick(500, covered: 400, token: 7), self.tick(700, covered: 600, token: 7),
        ]
        self.schedule.noteListed(now: 800)
        taken += [self.tick(900, covered: 800, token: 8), self.tick(1_000, covered: 801, token: 8)]

        #expect(taken == [true, false, false, false, true])
        #expect(self.schedule.started.token == 7)
    }

    @Test mutating func `failed checkpoints are repeated at growing intervals`() {
        _ = self.tick(1, covered: 0)

        let times = stride(from: Int64(200), to: 36_000, by: 100).filter { now in
            guard self.tick(now, covered: now, activity: now, commits: false) else { return false }
            self.schedule.noteFailed(now: now)
            return true
        }

        #expect(times == [200, 300, 1_300, 3_300, 7_300, 15_300, 25_300, 35_300])
    }

    @Test func `a resumed view takes no checkpoint until it has read a record or has caught up`() {
        var schedule = ViewSchedule(
            freshness: 100,
            idleInterval: 100,
            restored: .init(entries: ["(view)covered": 1]),
            now: 0
        )

        let taken = [nil, 900].map { (covered: Int64?) in
            schedule.observe(coveredAt: covered, activity: 0, hasRead: false, token: 0, now: 1_000)
            return schedule.startsCheckpoint(now: 1_000)
        }

        #expect(taken == [false, true])
    }

    @Test(arguments: [(49, 200, false), (50, 200, true), (49, 10_100, true)] as [(Int64, Int64, Bool)])
    mutating func `a build waits for a fixed watermark, but not indefinitely`(watermark: Int64, now: Int64, isDue: Bool)
    {
        self.schedule.observe(coveredAt: 90, activity: 1, time: .init(current: .min, reachable: 50), token: 0, now: 100)

        self.schedule.observe(
            coveredAt: now,
            activity: 2,
            time: .init(current: watermark, reachable: 80),
            token: 0,
            now: now
        )
        let isTaken = self.schedule.startsCheckpoint(now: now)

        #expect(isTaken == isDue)
    }

    @Test(arguments: [(5, 2, false), (6, 2, true), (5, 1, true), (5, 0, true)])
    func `a later start or a missing file is lost input`(start: Int, fileCount: Int, isLost: Bool) {
        var (old, new) = (ViewInput(entries: [:]), ViewInput(entries: [:]))
        old.noteStart(of: "t:events/0", at: 5)
        old.noteSplitCount(2, of: "t", at: 10)
        old.noteSplitCount(3, of: "t", at: 30)
        old.noteSplitCount(1, of: "removed", at: 10)
        new.noteStart(of: "t:events/0", at: Int64(start))
        new.noteStart(of: "added:events/0", at: 9)
        new.noteSplitCount(fileCount, of: "t", at: 20)
        new.coveredAt = 20

        #expect((new.loss(since: old) != nil) == isLost)
    }
}
