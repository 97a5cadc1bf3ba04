import CoreTypes
import Testing

@testable import JobsCore

@Suite struct StreamSupervisorTests {
    private static let nodes = [1, 2, 3].map { ReplicaID(node: $0) }

    private static func checkpoint(_ number: Int64, on holders: [ReplicaID] = []) -> StreamCheckpoint {
        StreamCheckpoint(job: 7, stream: "clicks", number: number, digest: UInt64(number), holders: holders)
    }

    /// Returns a supervisor whose first worker is running.
    private static func running(on node: ReplicaID = nodes[1]) throws -> StreamSupervisor {
        var supervisor = StreamSupervisor(job: 7, checkpoints: [self.checkpoint(3, on: [node])])
        _ = supervisor.step(.tick(now: 0))
        guard case .copy(let order) = supervisor.step(.present(self.nodes)).first else {
            throw TestFailure("no node was prepared")
        }
        Self.check(&supervisor, .copied(order.number, problem: nil), gives: [.launch(incarnation: 1, node: node)])
        _ = supervisor.step(.heard(incarnation: 1))
        return supervisor
    }

    private static func check(
        _ supervisor: inout StreamSupervisor,
        _ input: StreamSupervisor.Input,
        gives expected: [StreamSupervisor.Effect],
        at location: SourceLocation = #_sourceLocation
    ) {
        let effects = supervisor.step(input)
        #expect(effects == expected, sourceLocation: location)
    }

    private static func commands(_ effects: [StreamSupervisor.Effect]) -> [StreamSupervisor.CopyCommand] {
        effects.compactMap { if case .copy(let order) = $0 { order } else { nil } }
    }

    @Test func `a program starts on the node that stores its checkpoint`() throws {
        var supervisor = StreamSupervisor(job: 7, checkpoints: [Self.checkpoint(3, on: [Self.nodes[2]])])
        Self.check(&supervisor, .tick(now: 0), gives: [])

        let commands = Self.commands(supervisor.step(.present(Self.nodes)))
        let order = try #require(commands.first)

        #expect(order.node == Self.nodes[2] && order.isForWorker)
        #expect(order.checkpoints == [Self.checkpoint(3, on: [Self.nodes[2]])])
        Self.check(
            &supervisor,
            .copied(order.number, problem: nil),
            gives: [.launch(incarnation: 1, node: Self.nodes[2])]
        )
    }

    @Test func `a program waits for a node with its labels, and others keep copies`() throws {
        var supervisor = StreamSupervisor(job: 7, checkpoints: [Self.checkpoint(3, on: [Self.nodes[2]])])
        Self.check(&supervisor, .tick(now: 0), gives: [])
        Self.check(&supervisor, .present(Self.nodes, lacking: Set(Self.nodes)), gives: [])
        #expect(supervisor.situation == "is waiting for a node with the required labels")

        let commands = Self.commands(supervisor.step(.present(Self.nodes, lacking: [Self.nodes[1], Self.nodes[2]])))
        let order = try #require(commands.first)
        #expect(order.node == Self.nodes[0])
        Self.check(
            &supervisor,
            .copied(order.number, problem: nil),
            gives: [.launch(incarnation: 1, node: Self.nodes[0])]
        )
        _ = supervisor.step(.heard(incarnation: 1))

        let copies = Self.commands(supervisor.step(.published(Self.checkpoint(4), incarnation: 1)))
        #expect(copies.map(\.node) == [Self.nodes[2], Self.nodes[1]])
    }

    @Test func `a program keeps waiting for its only node if that does not respond`() throws {
        var supervisor = StreamSupervisor(job: 7, checkpoints: [Self.checkpoint(3, on: Self.nodes)])
        var effects = supervisor.step(.present(Self.nodes, lacking: Set(Self.nodes.dropFirst())))

        for _ in 0..<20 { effects = supervisor.step(.copyTimedOut(try #require(Self.commands(effects).first).number)) }

        #expect(Self.commands(effects).map(\.node) == [Self.nodes[0]])
    }

    @Test func `a program leaves a node that has lost its labels`() throws {
        var supervisor = try Self.running()

        let effects = supervisor.step(.present(Self.nodes, lacking: [Self.nodes[1]]))

        #expect(effects.contains(.endWorker(incarnation: 1)))
        #expect(Self.commands(effects).first.map { $0.node != Self.nodes[1] && $0.isForWorker } == true)
    }

    @Test func `a checkpoint completes when other nodes have copies and the log records it`() throws {
        var supervisor = try Self.running()

        let commands = Self.commands(supervisor.step(.published(Self.checkpoint(4), incarnation: 1)))
        #expect(commands.map(\.node) == [Self.nodes[2], Self.nodes[0]])
        Self.check(&supervisor, .copied(commands[0].number, problem: nil), gives: [])
        let logged = Self.checkpoint(4, on: [Self.nodes[1], Self.nodes[2], Self.nodes[0]])
        Self.check(&supervisor, .copied(commands[1].number, problem: nil), gives: [.log(logged)])

        Self.check(&supervisor, .logged(logged, isCommitted: true), gives: [.reply(logged, isStored: true)])
    }

    @Test func `a node that cannot store a copy does not block the stream`() throws {
        var supervisor = try Self.running()
        let commands = Self.commands(supervisor.step(.published(Self.checkpoint(4), incarnation: 1)))

        _ = supervisor.step(.copied(commands[0].number, problem: "its disk is full"))
        let effects = supervisor.step(.present([Self.nodes[1], Self.nodes[2]]))

        #expect(effects.last == .log(Self.checkpoint(4, on: [Self.nodes[1]])))
    }

    @Test func `the next worker starts once the outcome of the last checkpoint is known`() throws {
        var supervisor = try Self.running()
        let commands = Self.commands(supervisor.step(.published(Self.checkpoint(4), incarnation: 1)))
        _ = supervisor.step(.copied(commands[0].number, problem: nil))
        _ = supervisor.step(.copied(commands[1].number, problem: nil))
        let logged = Self.checkpoint(4, on: [Self.nodes[1], Self.nodes[2], Self.nodes[0]])

        _ = supervisor.step(.workerEnded(incarnation: 1, how: "died", isNodeLost: true))
        #expect(supervisor.situation == "is restarting")
        let next = Self.commands(supervisor.step(.logged(logged, isCommitted: true)))
        let order = try #require(next.first)

        #expect(order.checkpoints == [logged])
        #expect(order.node != Self.nodes[1], "the cause of the failure may persist on that node")
    }

    @Test func `a lost worker restarts on the same node, and on another one if it is lost again`() throws {
        var supervisor = StreamSupervisor(job: 7, checkpoints: [Self.checkpoint(3, on: Self.nodes)])
        _ = supervisor.step(.tick(now: 0))
        var effects = supervisor.step(.present(Self.nodes))
        var places: [ReplicaID] = []
        for incarnation in 1...3 {
            let order = try #require(Self.commands(effects).first, "the worker starts immediately")
            places.append(order.node)
            _ = supervisor.step(.copied(order.number, problem: nil))
            // A checkpoint in between does not clear the node of suspicion.
            let checkpoint = Self.checkpoint(Int64(3 + incarnation))
            let copies = Self.commands(supervisor.step(.published(checkpoint, incarnation: incarnation)))
            for copy in copies { _ = supervisor.step(.copied(copy.number, problem: nil)) }
            _ = supervisor.step(.logged(Self.checkpoint(checkpoint.number, on: Self.nodes), isCommitted: true))
            effects = supervisor.step(
                .workerEnded(incarnation: incarnation, how: "was terminated by signal 9", isNodeLost: false)
            )
            effects += supervisor.step(
                .tick(now: Int64(incarnation) * StreamSupervisor.Configuration().restarts.pauseMaximum)
            )
        }

        #expect(places[0] == places[1])
        #expect(places[1] != places[2])
    }

    @Test func `a program restarts with the limit and the delays of its restart policy`() throws {
        let policy = RestartPolicy(limit: 3, delay: 1_000, longestDelay: 3_000)
        var supervisor = StreamSupervisor(job: 1, checkpoints: [], configuration: .init(policy))
        _ = supervisor.step(.tick(now: 0))
        var effects = supervisor.step(.present([Self.nodes[0]]))
        var pauses: [Int64] = []
        var now: Int64 = 0

        while let order = Self.commands(effects).first {
            _ = supervisor.step(.copied(order.number, problem: nil))
            let (endedAt, incarnation) = (now, pauses.count + 1)
            effects = supervisor.step(.workerEnded(incarnation: incarnation, how: "died", isNodeLost: false))
            while effects.allSatisfy({ if case .restart = $0 { true } else { false } }) {
                now += 500
                effects = supervisor.step(.tick(now: now))
            }
            pauses.append(now - endedAt)
        }

        #expect(pauses == [1_000, 2_000, 3_000, 0])
        guard case .giveUp = effects.last else {
            Issue.record("the supervisor did not abort: \(effects)")
            return
        }
    }

    @Test(arguments: [true, false])
    func `a program that fails immediately is restarted only if it has run before`(isNew: Bool) throws {
        var supervisor = StreamSupervisor(job: 1, checkpoints: [], isNew: isNew)
        _ = supervisor.step(.tick(now: 0))
        let order = try #require(Self.commands(supervisor.step(.present([Self.nodes[0]]))).first)
        _ = supervisor.step(.copied(order.number, problem: nil))

        let effects = supervisor.step(.programEnded(incarnation: 1, .failed, detail: "another run writes there"))

        #expect(effects.contains(.end(.failed, detail: "another run writes there")) == isNew)
        #expect(Self.commands(effects).isEmpty == isNew)
    }

    @Test(arguments: [true, false])
    func `a lost child restarts a first start unless the job replaces another`(failsFast: Bool) throws {
        var supervisor = StreamSupervisor(job: 1, checkpoints: [])
        supervisor.failsFast = failsFast
        _ = supervisor.step(.tick(now: 0))
        let order = try #require(Self.commands(supervisor.step(.present([Self.nodes[0]]))).first)
        _ = supervisor.step(.copied(order.number, problem: nil))

        let effects = supervisor.step(.programEnded(incarnation: 1, .failed, detail: "killed", fault: .childLost))

        #expect(effects.contains(.end(.failed, detail: "killed")) == failsFast)
        #expect(Self.commands(effects).isEmpty == failsFast)
    }

    @Test(arguments: [true, false])
    func `a refusal to resume ends the job without a restart`(exitsFirst: Bool) throws {
        var supervisor = try Self.running()
        let notice = try #require(ProgramNotice(parsing: ProgramNotice.refusal("no sink").text))
        _ = supervisor.step(.noticed(notice, incarnation: 1))

        if exitsFirst {
            Self.check(
                &supervisor,
                .workerEnded(incarnation: 1, how: "ended", isNodeLost: false),
                gives: [.giveUp("no sink")]
            )
        } else {
            Self.check(
                &supervisor,
                .programEnded(incarnation: 1, .failed, detail: "{}"),
                gives: [.end(.failed, detail: "{}")]
            )
        }
    }

    @Test func `each restart records its reason and the error of the program`() throws {
        var supervisor = try Self.running()

        let failed = supervisor.step(.programEnded(incarnation: 1, .failed, detail: "{}"))
        _ = supervisor.step(.tick(now: 1_000))

        #expect(
            failed.first
                == .restart(
                    .init(reason: "its program failed", detail: "{}", node: Self.nodes[1], isFailure: true)
                )
        )
    }

    @Test func `no restart is reported for a program that has ended`() throws {
        var supervisor = try Self.running()
        _ = supervisor.step(.stopRequested)

        let effects = supervisor.step(.workerEnded(incarnation: 1, how: "died", isNodeLost: false))

        #expect(effects == [.end(.cancelled, detail: "")])
    }

    @Test func `a program does not start without the state that it resumes from`() throws {
        var supervisor = try Self.running(on: Self.nodes[1])

        let effects = supervisor.step(.present([Self.nodes[0]]))
        #expect(effects.isEmpty)
        let begun = Self.commands(supervisor.step(.workerEnded(incarnation: 1, how: "died", isNodeLost: true)))
        #expect(begun.isEmpty)

        #expect(supervisor.situation == "is waiting for one of the nodes 2, which have checkpoint 3 of clicks")
        let commands = Self.commands(supervisor.step(.present(Self.nodes)))
        #expect(commands.first?.node == Self.nodes[1])
    }

    @Test func `a program that repeatedly dies without progress is aborted, with the reason`() throws {
        var supervisor = try Self.running()
        var now: Int64 = 0
        var effects: [StreamSupervisor.Effect] = []
        var incarnation = 1
        while !effects.contains(where: { if case .giveUp = $0 { true } else { false } }) {
            effects = supervisor.step(
                .workerEnded(incarnation: incarnation, how: "was terminated by signal 4", isNodeLost: false)
            )
            guard incarnation <= StreamSupervisor.Configuration().restarts.failureLimit else { break }
            now += StreamSupervisor.Configuration().restarts.pauseMaximum
            for order in Self.commands(effects + supervisor.step(.tick(now: now))) {
                _ = supervisor.step(.copied(order.number, problem: nil))
            }
            incarnation += 1
        }

        #expect(
            effects.last
                == .giveUp(
                    "it was started 8 times without completing a new checkpoint; the last attempt ended because its "
                        + "worker was terminated by signal 4"
                )
        )
    }

    @Test func `the run is abandoned if the log does not confirm a checkpoint`() throws {
        var supervisor = try Self.running()
        let commands = Self.commands(supervisor.step(.published(Self.checkpoint(4), incarnation: 1)))
        for order in commands { _ = supervisor.step(.copied(order.number, problem: nil)) }

        let effects = supervisor.step(.logged(Self.checkpoint(4), isCommitted: false))

        #expect(effects == [.endWorker(incarnation: 1), .abandon])
        Self.check(&supervisor, .stopRequested, gives: [])
    }

    @Test func `a worker that stops responding is replaced`() throws {
        var supervisor = try Self.running()

        Self.check(&supervisor, .tick(now: 9_999), gives: [])
        let effects = supervisor.step(.tick(now: 10_000))

        #expect(effects.first == .endWorker(incarnation: 1))
        Self.check(&supervisor, .published(Self.checkpoint(4), incarnation: 1), gives: [])
    }

    @Test func `a program that keeps failing after a checkpoint is restarted, then fails with its error`() throws {
        var supervisor = try Self.running()
        var effects: [StreamSupervisor.Effect] = []
        var now: Int64 = 0
        for incarnation in 1...StreamSupervisor.Configuration().restarts.failureLimit {
            effects = supervisor.step(.programEnded(incarnation: incarnation, .failed, detail: "{\(incarnation)}"))
            now += StreamSupervisor.Configuration().restarts.pauseMaximum
            for order in Self.commands(effects + supervisor.step(.tick(now: now))) {
                _ = supervisor.step(.copied(order.number, problem: nil))
            }
        }

        #expect(effects.last == .end(.failed, detail: "{8}"))
    }

    @Test func `a program that fails on its first attempt is not restarted`() throws {
        var supervisor = StreamSupervisor(job: 7, checkpoints: [])
        _ = supervisor.step(.tick(now: 0))
        let order = try #require(Self.commands(supervisor.step(.present(Self.nodes))).first)
        _ = supervisor.step(.copied(order.number, problem: nil))

        Self.check(
            &supervisor,
            .programEnded(incarnation: 1, .failed, detail: "{}"),
            gives: [.end(.failed, detail: "{}")]
        )
    }

    @Test func `a slow disk delays a stream only briefly, and other nodes get the next copy`() throws {
        var supervisor = StreamSupervisor(job: 7, checkpoints: [])
        let nodes = (1...5).map { ReplicaID(node: $0) }
        _ = supervisor.step(.tick(now: 0))
        let first = try #require(Self.commands(supervisor.step(.present(nodes))).first)
        _ = supervisor.step(.copied(first.number, problem: nil))
        let commands = Self.commands(supervisor.step(.published(Self.checkpoint(1), incarnation: 1)))
        _ = supervisor.step(.copied(commands[0].number, problem: nil))

        var effects: [StreamSupervisor.Effect] = []
        for now in stride(from: 5_000, through: 60_000, by: 5_000) as StrideThrough<Int64> {
            _ = supervisor.step(.heard(incarnation: 1))
            effects = supervisor.step(.tick(now: now))
        }
        let logged = Self.checkpoint(1, on: [first.node, commands[0].node])
        #expect(effects.last == .log(logged))
        _ = supervisor.step(.logged(logged, isCommitted: true))

        let next = Self.commands(supervisor.step(.published(Self.checkpoint(2), incarnation: 1))).map(\.node)
        #expect(next.contains(commands[0].node) && !next.contains(commands[1].node))
    }

    @Test func `a program is placed on the node with the most free slots`() throws {
        var supervisor = StreamSupervisor(job: 7, checkpoints: [])
        supervisor.freeSlots = FreeSlots([Self.nodes[0]: 3, Self.nodes[1]: -1, Self.nodes[2]: 4])
        _ = supervisor.step(.tick(now: 0))

        let order = try #require(Self.commands(supervisor.step(.present(Self.nodes))).first)

        #expect(order.node == Self.nodes[2])
        #expect(supervisor.place == Self.nodes[2])
    }

    @Test func `a program is not placed on a node without memory`() {
        let slots = FreeSlots([Self.nodes[0]: 3, Self.nodes[1]: 9], lackingMemory: [Self.nodes[1]])

        #expect(slots.best(of: Array(Self.nodes.prefix(2)), seed: 0) == Self.nodes[0])
        #expect(!slots.isWorthLeaving(Self.nodes[0], for: [Self.nodes[1]]))
    }

    @Test func `a program moves after a checkpoint only if that is worthwhile and it did not start recently`() throws {
        var supervisor = try Self.running()
        let hour: Int64 = 3_600_000
        func store(_ number: Int64, at now: Int64, free: [Int]) -> [StreamSupervisor.Effect] {
            supervisor.freeSlots = FreeSlots(Dictionary(uniqueKeysWithValues: zip(Self.nodes, free)))
            _ = supervisor.step(.heard(incarnation: 1))
            _ = supervisor.step(.tick(now: now))
            _ = supervisor.step(.heard(incarnation: 1))
            for order in Self.commands(supervisor.step(.published(Self.checkpoint(number), incarnation: 1))) {
                _ = supervisor.step(.copied(order.number, problem: nil))
            }
            let logged = Self.checkpoint(number, on: [Self.nodes[1], Self.nodes[2], Self.nodes[0]])
            return supervisor.step(.logged(logged, isCommitted: true))
        }

        let early = store(4, at: 9_000, free: [9, 0, 0])
        for now in stride(from: 10_000, through: hour, by: 9_000) as StrideThrough<Int64> {
            _ = supervisor.step(.heard(incarnation: 1))
            _ = supervisor.step(.tick(now: now))
        }
        let equal = store(5, at: hour, free: [1, 0, 0])
        let worthwhile = store(6, at: hour + 1, free: [2, 0, 0])

        #expect([early.count, equal.count] == [1, 1])
        #expect(worthwhile.dropFirst().first == .endWorker(incarnation: 1))
        #expect(Self.commands(worthwhile).map(\.node) == [Self.nodes[0]])
    }

    @Test func `a stop request is repeated once the worker has connected`() throws {
        var supervisor = StreamSupervisor(job: 7, checkpoints: [])
        _ = supervisor.step(.tick(now: 0))
        let order = try #require(Self.commands(supervisor.step(.present(Self.nodes))).first)
        _ = supervisor.step(.copied(order.number, problem: nil))
        Self.check(&supervisor, .stopRequested, gives: [.stop])

        Self.check(&supervisor, .heard(incarnation: 1), gives: [.stop])
        Self.check(&supervisor, .heard(incarnation: 1), gives: [])
    }

    @Test func `a stop waits for the final checkpoint, and is immediate if no worker is running`() throws {
        var supervisor = try Self.running()
        Self.check(&supervisor, .stopRequested, gives: [.stop])
        Self.check(
            &supervisor,
            .programEnded(incarnation: 1, .cancelled, detail: "{}"),
            gives: [.end(.cancelled, detail: "{}")]
        )

        var waiting = StreamSupervisor(job: 7, checkpoints: [])
        Self.check(&waiting, .stopRequested, gives: [.end(.cancelled, detail: "")])
    }
}

/// An error that aborts a test.
struct TestFailure: Error {
    let reason: String

    init(_ reason: String) {
        self.reason = reason
    }
}
