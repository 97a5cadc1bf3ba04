import JobsCore
import Testing

struct StreamIdentityTests {
    private static func makeIdentity(_ keys: String..., evidence: StreamIdentity.Evidence = .marker) -> StreamIdentity {
        var identity = StreamIdentity()
        identity.routes = keys.map { StreamIdentity.Route(sink: "output", input: $0, key: $0, evidence: evidence) }
        return identity
    }

    @Test func `a stream continues one with fewer or more routes, but not one that only shares a route`() {
        let identity = Self.makeIdentity("a", "b")

        let verdicts = [["a"], ["a", "b", "c"], ["a", "c"], []].map { identity.continues(Set($0)) }

        #expect(verdicts == [true, true, false, false])
    }

    @Test func `a stream that has ended is repeated only in a sink without markers`() {
        let kinds: [StreamIdentity.Evidence] = [.unneeded, .marker, .state]

        let verdicts = [true, false].map { isRunning in
            kinds.map { Self.makeIdentity("a", evidence: $0).repeats(["a"], isRunning: isRunning) }
        }

        #expect(verdicts == [[false, true, true], [false, false, true]])
    }

    @Test func `sources that exchange their names exchange their positions`() {
        var identity = StreamIdentity()
        identity.sources = ["left": "orders", "right": "payments", "same": "users"]

        let names = identity.renamedSources(since: ["left": "payments", "right": "orders", "same": "users"])

        #expect(names == ["left": "right", "right": "left"])
    }
}
