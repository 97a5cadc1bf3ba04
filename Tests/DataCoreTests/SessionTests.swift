import Testing

@testable import DataCore

@Suite struct SessionTests {
    @Test func `a repeated request takes effect once and gets the same reply`() throws {
        var log = StoreUnderTest()
        let session = try log.open(1)
        _ = try log.commit(.send("1", to: "q/a"), .send("2", to: "q/a"))
        let request = SessionRequest(session, number: 1, firstOpen: 1)

        let replies = try (0..<3).map { _ in try log.commit(.dequeue("q/a"), request: request) }

        #expect(replies.map(\.texts) == [["1"], ["1"], ["1"]])
        #expect(try log.commit(.dequeue("q/a"), request: .init(session, number: 2, firstOpen: 2)).texts == ["2"])
        #expect(try log.commit(.dequeue("q/a"), request: request) == .stale)
    }

    @Test func `a repeated request to open a session returns the same session`() throws {
        var log = StoreUnderTest()

        let sessions = try [log.open(1), log.open(2), log.open(1)]

        #expect(sessions[0] == sessions[2] && sessions[0] != sessions[1])
    }

    @Test func `a session that is not renewed expires, and its requests are refused`() throws {
        var log = StoreUnderTest()
        let (silent, alive) = (try log.open(1, milliseconds: 100), try log.open(2, milliseconds: 100))
        _ = try log.tick(0)
        _ = try log.tick(60)
        #expect(try log.perform(.renewSession(alive)) == .opened(alive))
        _ = try log.tick(0)
        _ = try log.tick(60)

        let outcomes = try [silent, alive].map {
            try log.commit(.put("bank/a", "\($0)"), request: .init($0, number: 1, firstOpen: 1))
        }

        #expect(outcomes == [.noSession, .done(version: log.index, items: [])])
        #expect(log["bank/a"] == "\(alive)")
    }

    @Test func `a client with too many unacknowledged replies is refused`() throws {
        var log = StoreUnderTest()
        let session = try log.open(1)
        let limit = DataSessions.openLimit

        let outcomes = try [1, limit, limit + 1].map {
            try log.commit(.put("bank/a", ""), request: .init(session, number: $0, firstOpen: 1))
        }

        #expect(outcomes.last == .tooManyOpen)
        #expect(outcomes.dropLast().allSatisfy { $0 != .tooManyOpen })
        let next = try log.commit(.put("bank/a", ""), request: .init(session, number: limit + 1, firstOpen: 2))
        #expect(next == .done(version: log.index, items: []))
    }
}
