import JobsCore
import CoreTypes
import Testing

@Suite struct SilenceWatchTests {
    private var watch = SilenceWatch(limit: 2_000)

    @Test mutating func `silence is counted from the last record`() {
        let verdicts = [(1, 0), (1, 1_999), (2, 2_000), (2, 3_999), (2, 4_000)].map { count, now in
            self.watch.verdict(count: count, advance: .caughtUp, now: now)
        }

        #expect(verdicts == [.ongoing, .ongoing, .ongoing, .ongoing, .silent])
    }

    @Test mutating func `silence is measured only from the first response of a source`() {
        let before = [0, 2_000, 50_000].map { self.watch.verdict(count: 0, advance: .unanswered, now: $0) }
        let after = [50_100, 52_099, 52_100].map { self.watch.verdict(count: 0, advance: .caughtUp, now: $0) }

        #expect(before == [.ongoing, .ongoing, .ongoing])
        #expect(after == [.ongoing, .ongoing, .silent])
    }

    @Test mutating func `a source that never responds times out`() {
        let times = [0, SilenceWatch.responseTimeout - 1, SilenceWatch.responseTimeout]

        let verdicts = times.map { self.watch.verdict(count: 0, advance: .unanswered, now: $0) }

        #expect(verdicts == [.ongoing, .ongoing, .unanswered])
    }

    @Test mutating func `unresponsive splits do not time out while other splits have records`() {
        let verdicts = (0..<20).map { turn in
            self.watch.verdict(count: turn, advance: .unanswered, now: turn * SilenceWatch.responseTimeout / 2)
        }

        #expect(verdicts.allSatisfy { $0 == .ongoing })
    }

    @Test mutating func `a source with unread records is not silent, however slowly it is read`() {
        let verdicts = [0, 2_000, 10 * SilenceWatch.responseTimeout].map {
            self.watch.verdict(count: 7, advance: .reading, now: $0)
        }

        #expect(verdicts == [.ongoing, .ongoing, .ongoing])
    }

    @Test mutating func `a source that is lost while it has unread records times out`() {
        let verdicts = [0, SilenceWatch.responseTimeout - 1, SilenceWatch.responseTimeout].map {
            self.watch.verdict(count: 7, advance: .reading, isHindered: true, now: $0)
        }

        #expect(verdicts == [.ongoing, .ongoing, .unanswered])
    }

    @Test mutating func `a split that appears later restarts the silence period`() {
        _ = self.watch.verdict(count: 7, advance: .caughtUp, now: 0)
        let verdicts = [(SplitAdvance.unanswered, 1_900), (.caughtUp, 2_000), (.caughtUp, 4_000)].map { advance, now in
            self.watch.verdict(count: 7, advance: advance, now: now)
        }

        #expect(verdicts == [.ongoing, .ongoing, .silent])
    }
}
