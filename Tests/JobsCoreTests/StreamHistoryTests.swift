import JobsCore
import Testing

struct StreamHistoryTests {
    @Test func `a complete checkpoint ends the problem but not its record`() {
        var (history, status) = (CheckpointHistory(), StreamStatus())
        let areFirst = ["full", "still full"].map { history.noteFailure($0) }
        history.noteStored(3, since: 100, bytes: 9, keptCount: 0, now: 130)
        history.describe(in: &status, view: nil, freshness: nil, now: 200, wall: 0)

        #expect(areFirst == [true, false])
        #expect(status.checkpointProblem == nil)
        #expect(status.checkpointAge == 70)
        #expect(history.lastProblem == "still full")
    }

    @Test func `a restored checkpoint keeps its age`() {
        var (history, status) = (CheckpointHistory(), StreamStatus())
        history.restored = (3, [:], 1_000, false)
        history.describe(in: &status, view: nil, freshness: nil, now: 200, wall: 6_000)

        #expect(status.checkpointAge == 5_000)
    }

    @Test func `a restored warning about the input is logged once when it recurs`() {
        var history = WarningHistory()
        let warning = HealthWarning(.input, .warning, "a file was truncated")
        history.restore([warning], doubt: nil)
        let areLogged = (0..<2).map { history.add(warning, now: $0) }

        #expect(areLogged == [true, false])
        #expect(history.changeCount == 0)
    }

    @Test func `only the newest warnings of a kind are kept`() {
        var history = WarningHistory()
        for number in 1...6 { _ = history.add(HealthWarning(.input, .warning, "\(number)"), now: 0) }

        #expect(history.all.map(\.text) == ["3", "4", "5", "6"])
    }
}
