import ActorsCore
import DataCore
import Engine
import FluentSyntax
import SeedKit
import Testing

@testable import ActorSimulation

@Suite struct SimulatedActorsTests {
    /// A ring of actors that pass tokens on until each token's count reaches zero.
    private static let ring = """
        (define-distributed-actor player
          :placement 'keyed
          :state 0
          (receive
            ((pass 0) (become (inc state)))
            ((pass n) (! (actor player (mod (inc (key)) 4)) (pass (dec n))))))
        (define-invariant bounded
          (lambda () (<= (sum (map (lambda (k) (state-of (actor player k))) (range 4))) 6)))
        """

    /// A program with a race: a customer asks whether a seat is free, and takes it after the reply.
    private static let race = """
        (define-distributed-actor seats
          :placement 'singleton
          :state 1
          (receive
            ((free reply-to) (! reply-to state))
            ((take) (become (dec state)))))
        (define-distributed-actor customer
          :placement 'keyed
          (receive
            ((come) (? (actor seats) free))
            ((answer (free) n) (when (> n 0) (! (actor seats) take)))))
        (define-invariant not-overbooked (lambda () (>= (state-of (actor seats)) 0)))
        """

    private static func run(
        _ program: SimulatedProgram,
        _ schedule: SimulatedSchedule,
        _ messages: [(type: String, key: Int64, message: String)]
    ) throws -> SimulatedRun {
        var world = SimulatedActors(schedule, recordsTrace: true)
        world.use(program.actors, of: "test.fl", limits: MachineLimits())
        for (type, key, message) in messages {
            world.letOthersAct()
            _ = world.commit(try SimulatedProgram.sending(message, to: type, key))
        }
        world.finish()
        return SimulatedRun(
            failure: world.failure,
            moves: world.moves,
            story: world.story?.events.map(\.text) ?? [],
            states: world.store.keys(in: "actor:test.fl", prefix: []).compactMap { key in
                (try? ActorRecord(world.store[key]?.value ?? []))?.state
            }
        )
    }

    struct SimulatedRun {
        let failure: SimulatedActors.Failure?
        let moves: [SimulatedMove]
        let story: [String]
        let states: [[UInt8]]
    }

    private static let tokens = (0..<6).map { (type: "player", key: Int64($0 % 4), message: "(pass \($0))") }
    private static let customers = (0..<3).map { (type: "customer", key: Int64($0), message: "(come)") }

    @Test(arguments: Seeds.first(20))
    func `no message is lost or duplicated under host failures`(seed: UInt64) throws {
        let program = try SimulatedProgram(Self.ring)

        let run = try Self.run(program, SimulatedSchedule(seed: seed), Self.tokens)

        #expect(run.failure == nil, "seed \(seed): \(run.story.joined(separator: "\n"))")
        #expect(run.states.map(SimulatedProgram.integer).reduce(0, +) == 6, "seed \(seed)")
    }

    @Test func `the same seed produces the same run`() throws {
        let program = try SimulatedProgram(Self.ring)

        for seed in 0..<UInt64(10) {
            let runs = try (0..<2).map { _ in try Self.run(program, SimulatedSchedule(seed: seed), Self.tokens) }
            #expect(runs[0].moves == runs[1].moves && runs[0].story == runs[1].story)
        }
    }

    @Test func `some schedule finds a race that the fault-free schedule misses`() throws {
        let program = try SimulatedProgram(Self.race)

        let calm = try Self.run(program, .calm, Self.customers)
        let found = try (0..<UInt64(30)).first { seed in
            try Self.run(program, SimulatedSchedule(seed: seed), Self.customers).failure != nil
        }

        #expect(calm.failure == nil)
        #expect(found != nil)
    }

    @Test func `a failing schedule is shrunk, and its trace shows which actor received each message`() throws {
        let program = try SimulatedProgram(Self.race)
        let failure = SimulatedActors.Failure.broken(invariant: "not-overbooked", reason: nil)
        let seed = try #require(
            try (0..<UInt64(30)).first {
                try Self.run(program, SimulatedSchedule(seed: $0), Self.customers).failure == failure
            }
        )
        let long = try Self.run(program, SimulatedSchedule(seed: seed), Self.customers)

        let schedule = SimulatedSchedule(seed: seed).shortened(long.moves, tryLimit: 200) { schedule in
            (try? Self.run(program, schedule, Self.customers))?.failure == failure
        }
        let short = try Self.run(program, schedule, Self.customers)

        #expect(short.failure == failure && schedule.hostCount == 1)
        #expect(schedule.moves?.count ?? .max < 10, "\(schedule)")
        #expect(
            short.story.last?.hasPrefix("seats gets (take) from customer") == true && short.story.count < 14,
            "\(short.story)"
        )
    }
}
