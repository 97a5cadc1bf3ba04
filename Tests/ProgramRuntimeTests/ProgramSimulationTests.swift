import ActorSimulation
import ConnectorCatalog
import FluentSyntax
import SeedKit
import Testing

@testable import ProgramRuntime

/// Tests of programs with actors on simulated hosts.
@Suite struct ProgramSimulationTests {
    private static func search(_ text: String, runs: UInt64 = 100) throws -> ProgramSimulation.Finding? {
        try self.simulation(text).search(0..<runs).finding
    }

    private static func simulation(_ text: String) throws -> ProgramSimulation {
        let program = try #require(Frontend.check(SourceFile(name: "shop.fl", text: text)).program)
        return ProgramSimulation(program, connectors: ConnectorCatalog.standard, options: RunOptions())
    }

    private static let office = """
        (define-distributed-actor office
          :placement 'singleton
          :state 1
          (receive
            ((left reply-to) (! reply-to state))
            ((sell) (become (dec state)))))
        (define-invariant not-oversold (lambda () (>= (state-of (actor office)) 0)))

        """

    @Test func `a check-then-act race is detected, and the trace ends at the violation`() throws {
        let finding = try Self.search(
            Self.office + """
                (define-distributed-actor guest
                  :placement 'keyed
                  (receive
                    ((come) (? (actor office) (left)))
                    ((answer (left) n) (when (> n 0) (! (actor office) (sell))))))
                (for (name ["Ada" "Bob"]) (! (actor guest name) (come)))
                """
        )

        #expect(finding?.failure == .broken(invariant: "not-oversold", reason: nil))
        #expect(finding?.seed != nil)
        #expect(finding?.story.last?.text.hasPrefix("office gets (sell) from guest") == true)
        #expect(finding?.story.last?.details == ["state: 0 → -1"])
        #expect(finding?.story.first?.text == "the program sends (come) to guest \"Ada\"")
    }

    @Test func `a race between transient actors is detected, and the trace shows the awaited replies`() throws {
        let finding = try Self.search(
            Self.office.replacing(":state 1", with: ":state 1 :durable false") + """
                (define-distributed-actor guest
                  :placement 'keyed
                  :durable false
                  (receive ((come) (when (> (await (? (actor office) (left))) 0) (! (actor office) (sell))))))
                (for (name ["Ada" "Bob"]) (! (actor guest name) (come)))
                """
        )

        #expect(finding?.failure == .broken(invariant: "not-oversold", reason: nil))
        #expect(finding?.story.contains { $0.text == "guest \"Ada\" gets the reply to (left) from office: 1" } == true)
        #expect(finding?.story.last?.details == ["state: 0 → -1"])
    }

    @Test(arguments: [("(put! m :n (inc (get m :n 0)))", true), ("(update! m :n (lambda (n) (inc (or n 0))))", false)])
    func `other actors can interleave between two store calls of a clause, but not within one call`(
        form: String,
        isRace: Bool
    ) throws {
        let finding = try Self.search(
            """
            (define m (distributed-map "m"))
            (define-distributed-actor adder (receive ((add reply-to) \(form) (! reply-to nil))))
            (for-each await (map (lambda (_) (? (spawn-actor adder) add)) (range 2)))
            (when (< (get m :n) 2) (throw "an update was lost"))
            """
        )

        #expect((finding != nil) == isRace)
        #expect((finding?.story ?? []).count { $0.details.contains { $0.hasSuffix(": nothing") } } == (isRace ? 2 : 0))
    }

    @Test(arguments: [true, false])
    func `losing a node loses the state of its transient actors, and waiting callers are notified`(
        isDurable: Bool
    ) throws {
        let simulation = try Self.simulation(
            """
            (define-distributed-actor counter :placement 'singleton :durable \(isDurable) :state 0
              (receive ((next reply-to) (become (inc state)) (! reply-to state))))
            (define (ask) (try (await (? (actor counter) next)) (catch _ (ask))))
            (let ((a (ask)) (b (ask))) (when (= a b) (throw "a number came twice")))
            """
        )

        let finding = try simulation.search(Seeds.first(70), losesMemory: true).finding

        #expect(try simulation.search(Seeds.first(70)).finding == nil)
        #expect((finding == nil) == isDurable)
        #expect(
            isDurable
                || finding?.story.contains { $0.text.hasPrefix("the node that hosts the transient actors is lost") }
                    == true
        )
        #expect(finding?.failure != .stuck)
    }

    @Test(arguments: [true, false])
    func `failed messages are counted even if no invariant is violated`(isDurable: Bool) throws {
        let search = try Self.simulation(
            """
            (define-distributed-actor a :placement 'singleton :durable \(isDurable) (receive ((go) (throw "no"))))
            (! (actor a) go)
            """
        ).search(0..<5)

        #expect(search.finding == nil && search.refusalCount == search.runCount)
        #expect(search.refusal == "a did not handle go: uncaught throw: no")
    }

    @Test func `transient actors wait, write and set timers under every schedule`() throws {
        let finding = try Self.search(
            Self.office + """
                (define total (distributed-map "total"))
                (define-distributed-actor clerk
                  (receive
                    ((work reply-to)
                     (update! total :seen inc (await (? (actor office) (left))))
                     (send-after "1 h" (self) (report reply-to)))
                    ((report reply-to) (! reply-to :done) (stop))))
                (put! total :seen 0)
                (for-each await (map (lambda (_) (? (spawn-actor clerk) work)) (range 3)))
                (when (not (= (get total :seen) 3)) (throw "miscounted"))
                """
        )

        #expect(finding?.failure == nil, "\(finding?.story ?? [])")
    }

    @Test func `a deadlock between actors fails the program that waits for them`() throws {
        let finding = try Self.search(
            """
            (define-distributed-actor link :placement 'keyed :durable false
              (receive ((go reply-to) (! reply-to (await (? (actor link (- 1 key)) go))))))
            (await (? (actor link 0) go))
            """
        )

        let reason = String(describing: finding?.failure)
        #expect(reason.contains("in a cycle: link 1 → link 0 → link 1"))
    }

    @Test func `a program that is correct under all schedules has no finding`() throws {
        let finding = try Self.search(
            Self.office + """
                (define total (distributed-map "total"))
                (! (actor office) (sell))
                (put! total "left" (await (? (actor office) (left))))
                (when (not= (get total "left") 0) (throw "a message was lost"))
                """
        )

        #expect(finding == nil, "\(String(describing: finding))")
    }

    @Test func `a program that waits forever is distinguished from a slow one`() throws {
        let finding = try Self.search(
            """
            (define-distributed-actor mute
              :placement 'singleton
              (receive ((wait reply-to) (send-after "1 h" reply-to :late)) ((ask _) (become :asked))))
            (await (? (actor mute) (wait)))
            (await (? (actor mute) (ask)))
            """
        )

        #expect(finding?.failure == .stuck)
        #expect(finding?.seed == nil)
    }

    @Test func `calls with external side effects are not simulated`() throws {
        let finding = try Self.search(Self.office + "(! (actor office) (sell)) (write-to-disk 1 \"/tmp/never\")")

        guard case .program(let reason) = finding?.failure else {
            Issue.record("\(String(describing: finding))")
            return
        }
        #expect(reason.contains("write-to-disk is not simulated"))
    }

    // MARK: The transactional store

    private static let bank = """
        (define accounts (distributed-map "accounts"))
        (define (balance name) (get accounts name 100))
        (define (transfer from to amount)
          (distributed-transaction
            (lambda ()
              (put! accounts from (- (balance from) amount))
              (put! accounts to (+ (balance to) amount)))))
        (define-distributed-actor clerk
          :placement 'keyed
          (receive ((pay from to amount) (transfer from to amount))))
        (define-invariant nothing-lost (lambda () (= (+ (balance :ann) (balance :bob)) 200)))

        """

    @Test func `transfers by actors and by the top level preserve the total`() throws {
        let finding = try Self.search(
            Self.bank + """
                (for (n [1 2 3]) (! (actor clerk n) (pay :ann :bob n)))
                (transfer :bob :ann 50)
                (! (actor clerk 1) (pay :bob :ann 7))
                """
        )

        #expect(finding == nil, "\(String(describing: finding))")
    }

    @Test func `reading a balance in one step and writing it in another is detected as a race`() throws {
        let finding = try Self.search(
            Self.bank + """
                (! (actor clerk 1) (pay :ann :bob 10))
                (let ((old (balance :ann)))
                  (distributed-transaction
                    (lambda ()
                      (put! accounts :ann (- old 5))
                      (put! accounts :bob (+ (balance :bob) 5)))))
                """
        )

        #expect(finding?.failure == .broken(invariant: "nothing-lost", reason: nil))
        #expect(
            finding?.story.last?.details.first == "changes accounts \"ann\": 90 → 95",
            "\(String(describing: finding))"
        )
    }

    @Test func `a wait for a queue item times out in simulated time`() throws {
        let finding = try Self.search(
            """
            (define tasks (distributed-queue "tasks"))
            (define-distributed-actor producer :placement 'singleton (receive ((make) (enqueue! tasks 1))))
            (send-after "1 h" (actor producer) (make))
            (when (dequeue! tasks :wait "10 min") (throw "too early"))
            (when (nil? (dequeue! tasks :wait "2 h")) (throw "never"))
            """,
            runs: 0
        )

        #expect(finding == nil, "\(String(describing: finding))")
    }

    // MARK: Non-terminating programs

    @Test func `a message handler that never finishes is reported`() throws {
        let finding = try Self.search(
            """
            (define (spin n) (spin (inc n)))
            (define-distributed-actor top :placement 'singleton (receive ((turn) (spin 0))))
            (! (actor top) (turn))
            """
        )

        #expect(finding?.failure == .endless(actor: "top", steps: 10_000_000))
    }

    @Test func `a program that runs forever is cut off, which is not a failure`() throws {
        let text = """
            (define-distributed-actor clock :placement 'singleton (receive ((tick) (! (self) (tick)))))
            (! (actor clock) (tick))
            """
        let program = try #require(Frontend.check(SourceFile(name: "clock.fl", text: text)).program)
        let simulation = ProgramSimulation(program, connectors: ConnectorCatalog.standard, options: RunOptions())

        let search = try simulation.search(0..<100, cutLimit: 2)

        #expect(search.finding == nil && search.runCount == 2 && search.cutCount == 2)
    }
}
