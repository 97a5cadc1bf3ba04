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
    ]

    private static func shape(_ update: String, timeToLive: Int64?) -> KeyedShape {
        let program = """
            (define-stream-processor keyed :source (kafka-topic "events")
              (process :k
                (on-event (lambda (event)
                  (let ((old state) (v (:v event)) (item (str "the item that has arrived at " (:t event))))
                    (set-state \(update))
                    (cond ((= v 2) (throw "two")) ((= v 3) (set-state old)) ((= v 4) (set-timer (+ (:t event) 40) :later))
                          ((= v 5) (try (set-state [state inc]) (catch _ nil))) ((= (:t event) 250) (set-state nil)))
                    (emit {:key key :old (count old) :new (when (> v 50) (hash (str state)))}))))
                (on-timer (lambda (_time) (emit {:key key :timer (hash (str state))})))))
            """
        return .process(timeToLive: timeToLive, program: program)
    }

    @Test(arguments: Seeds.first(12))
    func `a decoded state behaves like one that is stored after each record`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let shape = Self.shape(Self.updates[Int(seed % 6)], timeToLive: random.chance(percent: 50) ? nil : 100)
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
