import CoreTypes
import FluentSyntax
import Testing

@testable import Engine

/// Tests that a shard behaves in the same way whether it keeps large states as values or as encodings.
@Suite struct LiveStateTests {
    /// A shard, and the clauses that are suspended on it.
    private final class Subject {
        var shard: ActorShard
        var suspended: [TransientID: WaitingClause] = [:]

        init(_ program: SimulatedProgram, liveBytes: Int, isStressed: Bool = false) {
            var limits = MachineLimits()
            limits.isStressed = isStressed
            let setting = ActorShard.Setting(program: "test.fl", limits: limits)
            self.shard = ActorShard(program.actors, setting, seed: 1) { false }
            self.shard.cells.liveBytesLimit = liveBytes
        }

        /// Delivers a message, or resumes the actor if it is suspended, and describes the outcome.
        @discardableResult
        func give(_ content: [UInt8], to actor: TransientID) -> String {
            if !self.shard.contains(actor) { self.shard.setState([ValueCodec.Mark.nil], of: actor) }
            let outcome =
                if let clause = self.suspended.removeValue(forKey: actor) {
                    self.shard.resume(clause, of: actor, with: .failure("no reply"))
                } else {
                    self.shard.give(content, to: actor, isTraced: false)
                }
            switch outcome {
            case nil: return "done"
            case .ended: return "ended"
            case .failed(let error, _): return error.code.message
            case .waits(_, _, let clause):
                self.suspended[actor] = clause
                return "waits"
            }
        }

        func isLive(_ actor: TransientID) -> Bool {
            self.shard.cells.slot(of: actor).map { self.shard.cells[$0].isLive } ?? false
        }
    }

    private static let program = """
        (define (twice x) (* 2 x))
        (define (record n) {:id n :name (str "record " n) :tags (set [n 'tag]) :rest [nil true 1.5 [] ""]})
        (define (nest n x) (if (= n 0) x (nest (dec n) [x])))
        (define (text n) (if (= n 0) "x" (let ((half (text (dec n)))) (str half half))))
        (define-distributed-actor keeper :placement 'keyed :durable false
          (receive
            ((fill n) (become {:count 0 :items (map record (range (+ n 10)))}))
            ((tick n) (become (assoc state :count n)))
            ((push n) (become (assoc state :items (conj (:items state) (record n)))))
            ((skip n) (become (assoc state :items (drop (mod n 3) (:items state)))))
            ((keep n) (become (assoc state :items (take n (:items state)))))
            ((share n) (become (assoc state :other [(take n (:items state)) (:items state)])))
            ((cut n) (become (assoc state :part (substring (:name (first (:items state))) (mod n 6) 7))))
            ((name n) (become (assoc state :function (if (< n 20) twice inc) :long (* n 9223372036854775807))))
            ((call n) (become (assoc state :count ((:function state) n))))
            ((fail n) (become (assoc state :items [n])) (throw (first (:items state))))
            ((retry n)
             (become (assoc state :count n))
             (try (become (assoc state :function (lambda () n))) (catch _ nil)))
            ((repeat n) (for (i (range n)) (become (assoc state :other (map record (range (mod i 5)))))))
            ((wait n)
             (become (assoc state :count n))
             (try (await (? (self) (tick))) (catch e (when (< n 10) (throw e))))
             (when (< n 25) (become (assoc state :other (last (:items state))))))
            ((tell n) (! (actor keeper n) (tick (first (:items state)))))
            ((words n) (become (if (map? state) (text (mod n 13)) nil)))
            ((deep n) (become (assoc state :other (nest n (:other state)))))
            ((grow n) (become (assoc state :other [(:other state) (:other state)] :part (text n))))
            ((pad n) (become (assoc state :part (substring (text 20) 0 n))))))
        """

    private static let actor = TransientID(type: 0, key: [ValueCodec.Mark.string, 65])

    private static func message(_ name: String, _ number: Int) -> [UInt8] {
        var buffer = ByteBuffer()
        buffer.append(ValueCodec.Mark.list)
        buffer.append(littleEndian: UInt32(2))
        buffer.append(ValueCodec.Mark.symbol)
        buffer.append(littleEndian: UInt32(name.utf8.count))
        buffer.append(utf8: name)
        buffer.append(ValueCodec.Mark.integer)
        buffer.append(littleEndian: Int64(number))
        return buffer.bytes.array
    }

    /// The smaller memory limit forces evictions, including those of suspended actors.
    @Test(arguments: [(1, 1 << 20, false), (2, 100_000, false), (3, 100_000, true)])
    func `live states agree with encoded states under random changes`(
        seed: UInt64,
        liveBytes: Int,
        isStressed: Bool
    ) throws {
        let program = try SimulatedProgram(Self.program)
        let live = Subject(program, liveBytes: liveBytes, isStressed: isStressed)
        let encoded = Subject(program, liveBytes: 0)
        let names = "fill fill tick tick push push skip keep share cut name call fail retry repeat wait wait tell words"
            .split(separator: " ").map(String.init)
        var random = SplitMix64(seed: seed)
        var liveCount = 0

        for step in 0..<(isStressed ? 600 : 4_000) {
            let actor = TransientID(type: 0, key: [ValueCodec.Mark.string, UInt8(random.next(in: 65..<73))])
            let name = names[random.next(in: 0..<names.count)]
            let content = Self.message(name, random.next(in: 0..<40))
            // A suspended clause must survive the loss of the state that it reads.
            if random.chance(percent: 2) {
                live.shard.remove(actor)
                encoded.shard.remove(actor)
            }
            let agree =
                live.give(content, to: actor) == encoded.give(content, to: actor)
                && live.shard.state(of: actor) == encoded.shard.state(of: actor)
                && live.shard.takeMessages() == encoded.shard.takeMessages()
                && live.shard.cells.byteCount == encoded.shard.cells.byteCount
                && live.shard.cells.liveBytes <= liveBytes
            try #require(agree, "step \(step): \(name)")
            if live.isLive(actor) { liveCount += 1 }
        }

        #expect(liveCount > (isStressed ? 30 : 200))
    }

    @Test(arguments: [("deep", 1, 500, "nested too deeply"), ("grow", 3, 0, "the state")])
    func `a live state reaches a limit at the same step as an encoded state`(
        name: String,
        number: Int,
        depth: Int,
        reason: String
    ) throws {
        let program = try SimulatedProgram(Self.program)
        let subjects = [Subject(program, liveBytes: 1 << 28), Subject(program, liveBytes: 0)]

        let outcomes = subjects.map { subject in
            subject.give(Self.message("fill", 100), to: Self.actor)
            subject.give(Self.message("deep", depth), to: Self.actor)
            return (0..<24).map { _ in subject.give(Self.message(name, number), to: Self.actor) }
        }

        #expect(outcomes[0] == outcomes[1] && outcomes[0][0] == "done" && subjects[0].isLive(Self.actor))
        #expect(outcomes[0].last?.contains(reason) == true, "\(outcomes[0])")
    }

    @Test func `the size limit of a live state is exact`() throws {
        let subject = Subject(try SimulatedProgram(Self.program), liveBytes: 1 << 28)
        subject.give(Self.message("fill", 5_000), to: Self.actor)
        subject.give(Self.message("pad", 0), to: Self.actor)
        let space = ActorLimits.valueBytes - (subject.shard.state(of: Self.actor)?.count ?? 0)

        let outcomes = [space + 1, space].map { subject.give(Self.message("pad", $0), to: Self.actor) }

        #expect(outcomes[0] != "done" && outcomes[1] == "done" && subject.isLive(Self.actor), "\(outcomes)")
        #expect(subject.shard.state(of: Self.actor)?.count == ActorLimits.valueBytes)
    }

    @Test func `an idle actor gives up its memory to an active one`() throws {
        let subject = Subject(try SimulatedProgram(Self.program), liveBytes: 1 << 28)
        let other = TransientID(type: 0, key: [ValueCodec.Mark.string, 66])
        for actor in [other, Self.actor] { subject.give(Self.message("fill", 100), to: actor) }
        subject.give(Self.message("tick", 1), to: other)
        subject.shard.cells.liveBytesLimit = subject.shard.cells.liveBytes
        let state = subject.shard.state(of: other)

        for _ in 0..<20 { subject.give(Self.message("tick", 1), to: Self.actor) }

        #expect(subject.isLive(Self.actor) && !subject.isLive(other) && subject.shard.state(of: other) == state)
    }
}
