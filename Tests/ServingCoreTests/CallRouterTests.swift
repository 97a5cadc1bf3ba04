import CoreTypes
import FluentSyntax
import Testing

@testable import ServingCore

@Suite struct CallRouterTests {
    private var router = CallRouter(itself: 0, seed: 1)

    private static func announcement(_ state: AnnouncedInstance.State, incarnation: UInt64 = 1) -> Announcement {
        var instance = AnnouncedInstance(service: "api", job: 7, state: state)
        instance.operations = ["read": true, "write": false]
        return Announcement(incarnation: incarnation, instances: [instance])
    }

    private mutating func announce(_ states: AnnouncedInstance.State...) {
        for (index, state) in states.enumerated() {
            _ = self.router.step(.announced(Self.announcement(state), by: UInt32(index + 1)), at: 0)
        }
    }

    private mutating func call(_ operation: String, job: UInt64 = 0) -> [CallRouter.Effect] {
        var call = RemoteCall(service: "api", operation: operation, arguments: [])
        call.job = job
        return self.router.step(.call(id: 1, call, deadline: 1_000, graceEnd: 0), at: 0)
    }

    @Test mutating func `calls go to the less busy of two instances`() {
        self.announce(.healthy, .healthy)

        let nodes = (0..<10).flatMap { _ in self.call("read").nodes }

        #expect(nodes.count { $0 == 1 } == 5)
    }

    @Test mutating func `an unhealthy instance receives calls only if all are unhealthy`() {
        self.announce(.unhealthy, .healthy)
        #expect(Set((0..<10).flatMap { _ in self.call("read").nodes }) == [2])

        self.announce(.unhealthy, .unhealthy)
        #expect(self.call("read").nodes == [1])
    }

    @Test mutating func `a draining instance receives only the calls of its own job`() {
        self.announce(.draining)

        #expect(self.call("read").isEmpty)
        #expect(self.call("read", job: 7).nodes == [1])
    }

    @Test mutating func `a call waits for a service whose only node was lost`() {
        self.announce(.healthy)
        _ = self.router.step(.lost(1, wereSent: true), at: 0)

        #expect(self.call("write").isEmpty)
        #expect(self.router.step(.announced(Self.announcement(.healthy), by: 2), at: 500).nodes == [2])
    }

    @Test mutating func `a restart of a node fails its calls immediately`() {
        self.announce(.healthy)
        _ = self.call("write")

        let effects = self.router.step(.announced(Self.announcement(.healthy, incarnation: 2), by: 1), at: 1)

        #expect(effects.failures == [.unavailable])
    }

    @Test mutating func `a call that every instance refuses as overloaded fails immediately`() throws {
        self.announce(.healthy)
        let attempt = try #require(self.call("write").attempts.first)

        #expect(
            self.router.step(.replied(attempt: attempt, .refused(isOverloaded: true)), at: 1).failures == [.unavailable]
        )
    }

    @Test(arguments: UInt64(0)..<30)
    func `under any faults each call completes once and a write runs at most once`(seed: UInt64) {
        var world = CallWorld(seed: seed)

        for _ in 0..<1_500 { world.advance() }
        world.finish()

        #expect(world.completions.values.allSatisfy { $0 == 1 })
        #expect(world.completions.count == world.callCount)
        #expect(world.writeCounts.values.allSatisfy { $0 == 1 })
        #expect(world.writeCounts.count > 10)
    }

    /// Three nodes that lose messages, restart, refuse calls and change their health.
    private struct CallWorld {
        var router: CallRouter
        var random: SplitMix64
        var now: Int64 = 0
        var callCount = 0
        var unsent: [(attempt: UInt64, call: RemoteCall, node: UInt32)] = []
        var replies: [(attempt: UInt64, reply: CallReply, node: UInt32)] = []
        var writeCounts: [[UInt8]: Int] = [:]
        var completions: [UInt64: Int] = [:]

        init(seed: UInt64) { (self.router, self.random) = (CallRouter(itself: 0, seed: seed), SplitMix64(seed: seed)) }

        mutating func advance() {
            self.now += Int64.random(in: 0...10, using: &self.random)
            let node = UInt32.random(in: 1...3, using: &self.random)
            switch Int.random(in: 0..<20, using: &self.random) {
            case 0..<4:
                self.callCount += 1
                let operation = Bool.random(using: &self.random) ? "read" : "write"
                let call = RemoteCall(service: "api", operation: operation, arguments: Array("\(self.callCount)".utf8))
                self.step(.call(id: UInt64(self.callCount), call, deadline: self.now + 500, graceEnd: 0))
            case 4..<10: self.deliver()
            case 10..<14:
                guard !self.replies.isEmpty else { return }
                let (attempt, reply, _) = self.replies.remove(
                    at: Int.random(in: self.replies.indices, using: &self.random)
                )
                self.step(.replied(attempt: attempt, reply))
            case 14..<17:
                let state = [AnnouncedInstance.State.healthy, .healthy, .unhealthy, .draining][
                    Int(self.random.next() % 4)
                ]
                self.step(
                    .announced(CallRouterTests.announcement(state, incarnation: UInt64(self.now / 2_000)), by: node)
                )
            case 17:
                // A connection closes, and the next attempt to connect may fail.
                self.replies.removeAll { $0.node == node }
                self.step(.lost(node, wereSent: true))
                self.step(.announced(CallRouterTests.announcement(.healthy), by: node))
                if Bool.random(using: &self.random) { self.step(.lost(node, wereSent: false)) }
            default: self.step(.tick)
            }
        }

        private mutating func deliver() {
            self.unsent = self.unsent.filter { self.router.isPending(attempt: $0.attempt) }
            guard !self.unsent.isEmpty else { return }
            let (attempt, call, node) = self.unsent.removeFirst()
            let reply = [CallReply.value([]), .value([]), .interrupted, .refused(isOverloaded: false)][
                Int(self.random.next() % 4)
            ]
            if call.operation == "write", reply != .refused(isOverloaded: false) {
                self.writeCounts[call.arguments, default: 0] += 1
            }
            if self.random.next() % 8 != 0 { self.replies.append((attempt, reply, node)) }
        }

        mutating func finish() {
            self.now += 500
            self.step(.tick)
        }

        private mutating func step(_ input: CallRouter.Input) {
            for effect in self.router.step(input, at: self.now) {
                switch effect {
                case .send(let attempt, let call, let node, _): self.unsent.append((attempt, call, node))
                case .complete(let id, _): self.completions[id, default: 0] += 1
                }
            }
        }
    }
}

extension [CallRouter.Effect] {
    fileprivate var nodes: [UInt32] { self.compactMap { if case .send(_, _, let node, _) = $0 { node } else { nil } } }
    fileprivate var attempts: [UInt64] {
        self.compactMap { if case .send(let attempt, _, _, _) = $0 { attempt } else { nil } }
    }

    fileprivate var failures: [CallFailure.Kind] {
        self.compactMap { if case .complete(_, .failure(let failure)) = $0 { failure.kind } else { nil } }
    }
}
