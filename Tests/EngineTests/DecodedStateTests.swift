import CoreTypes
import FluentSyntax
import SeedKit
import Testing

@testable import Engine

@Suite struct DecodedStateTests {
    private static let updates = [
        "(conj (or old []) item)", "(conj (or old (set)) item)", "(assoc old item v)",
        "{:n v :items (conj (:items old) [item])}",
        "(conj (if (= v 1) (rest old) old) item)", "(update old (mod v 2) conj item)",
        "(assoc old (str name v) item)",
        "(assoc (assoc old (str name v) item (str name 7) v) (str name (mod (:t event) 90)) (get old (str name v)))",
        "{:now (assoc (:now old) (str name v) item) :before (if (> v 30) (:now old) (:before old))}",
        "(reduce (lambda (m n) (assoc m (str name (mod (* n v) 70)) [n item])) old (range 6))",
        "(assoc old (str name v) (if (and (= v 9) (< (:t event) 120)) old item))",
        "(assoc-in old [(mod v 2) (str name (mod (:t event) 67))] item)",
    ]

    private static func shape(_ update: String, timeToLive: Int64?) -> KeyedShape {
        let program = """
            (define-stream-processor keyed :source (kafka-topic "events")
              (process :k
                (on-event (lambda (event)
                  (let ((old state) (v (:v event)) (item (str "the item that has arrived at " (:t event)))
                        (name "a name that recurs: "))
                    (set-state \(update))
                    (cond ((= v 2) (throw "two")) ((= v 3) (set-state old)) ((= v 4) (set-timer (+ (:t event) 40) :later))
                          ((= v 5) (try (set-state [state inc]) (catch _ nil))) ((= (:t event) 250) (set-state nil)))
                    (emit {:key key :old (hash (str old)) :new (when (> v 50) (hash (str state)))}))))
                (on-timer (lambda (_time) (emit {:key key :timer (hash (str state))})))))
            """
        return .process(timeToLive: timeToLive, program: program)
    }

    @Test(arguments: Seeds.first(24))
    func `a decoded state behaves like one that is stored after each record`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let shape = Self.shape(
            Self.updates[Int(seed) % Self.updates.count],
            timeToLive: random.chance(percent: 50) ? nil : 100
        )
        var run = try KeyedRun(shape, parallelism: 1, in: ProcessStageTests.world(&random))
        let stored = try KeyedRun(shape, parallelism: 1)

        for time in Int64(0)..<500 {
            let key = (150..<300).contains(time) || random.chance(percent: 50) ? "a" : "a key that is not stored inline"
            let events = [StreamEvent(key: key, value: Int64(random.next(in: 0..<60)), time: time)]
            for each in [run, stored] {
                try each.read(events)
                try each.advance(to: time - 1)
            }
            _ = try stored.takeCheckpoint(isStored: false)

            try #require(run.takeOutputs() == stored.takeOutputs(), "seed \(seed)")
            guard random.chance(percent: 1) else { continue }
            let checkpoint = try run.takeCheckpoint(isStored: true)
            run = try KeyedRun(
                shape,
                parallelism: random.next(in: 1..<3),
                from: checkpoint,
                in: ProcessStageTests.world(&random)
            )
        }
    }

    @Test(arguments: [nil, 150] as [Int64?])
    func `a state that is decoded by a read expires at the same time`(timeToLive: Int64?) throws {
        let program = """
            (define-stream-processor keyed :source (kafka-topic "events")
              (process :k (on-event (lambda (event)
                (when (= (:v event) 0) (set-state (set (range 3000))))
                (emit {:key key :seen (contains? state (:v event))})))))
            """
        let run = try KeyedRun(.process(timeToLive: timeToLive, program: program), parallelism: 1)

        for time in [0, 100, 149, 150] as [Int64] { try run.read([StreamEvent(key: "a", value: time, time: time)]) }
        try run.advance(to: 150)

        #expect(run.takeOutputs().values.joined().count { $0.text.contains("true") } == (timeToLive == nil ? 4 : 3))
    }

    @Test func `a map in a decoded state alternates between two buffers`() throws {
        var workspace = Workspace(limits: MachineLimits(), regexes: [])
        var map = Value(.map, bits: 0)
        for number in Int64(0)..<100 { map = try workspace.adding(Value(number), .true, to: map) }
        let state = try #require(DecodedState(map, number: 0, key: [], limitBytes: 1 << 20))
        state.commit(state.value)

        var addresses: Set<UInt64> = []
        for number in Int64(0)..<100 {
            let changed = try workspace.storing(.false, at: Value(number), in: state.value, .assoc)
            #expect(state.value.pairs[2 * Int(number) + 1].isTruthy)
            state.commit(try #require(state.add(changed)))
            addresses.insert(changed.bits)
        }

        #expect(addresses.count == 2 && (0..<100).allSatisfy { !state.value.pairs[2 * $0 + 1].isTruthy })
    }

    @Test func `a state is not kept decoded if it fits only because its parts are shared`() throws {
        var workspace = Workspace(limits: MachineLimits(), regexes: [])
        let list = try workspace.makeList(Array(repeating: .true, count: 300))
        let state = try #require(DecodedState(list, number: 0, key: [], limitBytes: 1 << 20))

        let shared = try workspace.makeList(Array(repeating: state.value, count: 300))

        #expect(state.add(shared) == nil)
    }

    @Test(arguments: [Value.Tag.list, .set, .map])
    func `a collection in a decoded state grows without being copied`(tag: Value.Tag) throws {
        var workspace = Workspace(limits: MachineLimits(), regexes: [])
        var value = Value(tag, bits: 0)
        for number in Int64(0)..<100 { value = try workspace.adding(Value(number), .true, to: value) }
        let state = try #require(DecodedState(value, number: 0, key: [], limitBytes: 1 << 20))

        let grown = try #require(state.add(try workspace.adding(Value(Int64(100)), .true, to: state.value)))

        #expect(grown.bits == state.value.bits && grown.count == 101 && state.value.count == 100)
    }
}
