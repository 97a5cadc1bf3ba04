import JobsCore
import Testing

@Suite struct CheckpointPaceTests {
    private func interval(after durations: [Int64], byteCount: Int64 = 0, hasBulkOutput: Bool = false) -> Int64? {
        var pace = CheckpointPace()
        for duration in durations {
            pace.noteStored(startedAt: 0, now: duration, byteCount: byteCount, hasBulkOutput: hasBulkOutput)
        }
        return pace.earliestStart(leastInterval: 0)
    }

    @Test func `only repeated slow checkpoints lengthen the interval`() {
        #expect([[20, 90], [20, 600], [600, 600]].map { self.interval(after: $0) } == [100, 100, 2_100])
    }

    @Test func `large changes lengthen the interval`() {
        #expect(self.interval(after: [20, 20], byteCount: 8 << 20) == 4_096)
    }

    @Test func `no early checkpoint follows one with files`() {
        #expect(self.interval(after: [20], hasBulkOutput: true) == nil)
    }

    @Test(arguments: [(1_000, 2_450), (10_000, 50)] as [(Int64, Int64)])
    func `only busy streams slow down each other`(period: Int64, expected: Int64) {
        var streams = BusyStreams()

        let intervals = (0..<21).map {
            streams.noteCommit(job: UInt64($0 % 7), stream: "s", now: Int64($0 / 7) * period)
        }

        #expect(intervals.last == expected)
    }

    @Test func `frequent checkpoints are traced every two seconds after the first twenty`() {
        var sampler = CheckpointSampler()

        let count = (0..<600).count { sampler.admits(now: Int64($0) * 100) }

        #expect(count == 50)
    }

    @Test func `a hold lengthens only the next interval of its job`() {
        var streams = BusyStreams()
        _ = streams.noteCommit(job: 1, stream: "s", now: 0)
        streams.hold(job: 1, interval: 10_000, now: 0)

        let intervals = [(2, 50), (1, 100), (1, 200)].map { streams.noteCommit(job: $0, stream: "s", now: $1) }

        #expect(intervals == [50, 10_000, 50])
    }
}
