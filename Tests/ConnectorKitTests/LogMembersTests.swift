import ConnectorKit
import Testing

@Suite struct LogMembersTests {
    @Test func `a table without a position joins those that have one`() {
        #expect(LogMembers(positions: [7, 0, 0], failed: [2]).standings == [.following, .joining, .lost])
    }

    @Test func `an admitted table follows once the log has reached its start`() {
        var members = LogMembers(positions: [7, 0], failed: [])
        members.admit(from: 9)

        let reached = [8, 9].map { members.advance(to: $0) }

        #expect(reached == [[], [1]])
    }

    @Test func `the last following table cannot fail alone`() {
        var members = LogMembers(positions: [7, 7, 0], failed: [])

        let isLost = [0, 1].map { members.lose($0) }

        #expect(isLost == [true, false])
    }
}
