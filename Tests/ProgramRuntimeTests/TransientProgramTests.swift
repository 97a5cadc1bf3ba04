import FluentSyntax
import JobExecution
import Testing

@testable import ProgramRuntime

/// Tests of programs with transient actors in this process.
@Suite struct TransientProgramTests {
    private func run(_ text: String) throws -> Recorder {
        let observer = Recorder()
        let outcome = try MemoryCluster.outcome(of: text, options: RunOptions(), observer: observer)
        if case .finished = outcome { return observer }
        Issue.record("\(outcome)")
        return observer
    }

    private static let squarer = """
        (define (reason f) (try (f) (catch e (:message e))))
        (define-distributed-actor squarer
          (receive
            ((square n reply-to) (! reply-to (* n n)))
            ((fail _reply-to) (throw "no"))
            ((hang _reply-to) (for (i (range 1000000000)) i))
            ((bye) (stop))))

        """

    @Test func `messages from each sender arrive once and in order, from memory and from the log`() throws {
        let run = try self.run(
            """
            (define-distributed-actor judge :placement 'keyed :durable false :state {}
              (receive
                ((number from n) (if (= n (get state from 0)) (become (assoc state from (inc n))) (println "wrong" from n)))
                ((total reply-to) (! reply-to (sum (vals state))))))
            (define (count-out from)
              (for (n (range 300)) (for (j (range 8)) (! (actor judge j) (number from n)))))
            (define (ask-all) (sum (map (lambda (j) (await (? (actor judge j) total))) (range 8))))
            (define-distributed-actor quick (receive ((go from reply-to) (count-out from) (! reply-to (ask-all)))))
            (define-distributed-actor slow :placement 'singleton (receive ((go) (count-out "log"))))

            (! (actor slow) (go))
            (count-out "top")
            (for-each await (map (lambda (from) (? (spawn-actor quick) (go from))) (range 4)))
            (define (wait) (if (= (ask-all) 14400) "all" (wait)))
            (println (wait))
            """
        )

        #expect(run.lines == ["all"])
    }

    @Test func `a clause awaits replies in any order, inside loops and handlers`() throws {
        let run = try self.run(
            Self.squarer + """
                (define-distributed-actor adder :state 0
                  (receive
                    ((add-up workers reply-to)
                     (let ((questions (map (lambda (n) (? (nth workers (mod n 3)) (square n))) (range 1000))))
                       (become (sum (map await (reverse questions))))
                       (! reply-to (reason (lambda () (await (? (first workers) (fail))))))))
                    ((look reply-to) (! reply-to state))))
                (define a (spawn-actor adder))
                (define first-answer (? a (add-up (map (lambda (_) (spawn-actor squarer)) (range 3)))))
                (println (await (? a look)))
                (println (await first-answer))
                """
        )

        #expect(run.lines == ["332833500", "squarer: uncaught throw: no"])
        #expect(run.notes.count == 1)
    }

    @Test func `a reply that no clause awaits arrives as a message`() throws {
        let run = try self.run(
            Self.squarer + """
                (define-distributed-actor asker
                  (receive
                    ((go other) (? other (square 2)) (? other (fail)) (println (await (? other (square 3)))))
                    ((answer (square n) result) (println n result))
                    ((failed (fail) why) (println why))))
                (! (spawn-actor asker) (go (spawn-actor squarer)))
                """
        )

        #expect(run.lines == ["9", "2 4", "squarer: uncaught throw: no"])
    }

    @Test func `a clause awaits a durable actor that sends a request to a transient one`() throws {
        let run = try self.run(
            Self.squarer + """
                (define-distributed-actor keeper :placement 'singleton
                  (receive
                    ((next n reply-to) (become reply-to) (? (spawn-actor squarer) (square n)))
                    ((answer (square _) result) (! state result))))
                (define-distributed-actor asker (receive ((go reply-to) (! reply-to (await (? (actor keeper) (next 7)))))))
                (println (await (? (spawn-actor asker) go)))
                """
        )

        #expect(run.lines == ["49"])
    }

    @Test(arguments: [1, 2, 5])
    func `actors that wait for each other get an error that names the cycle`(size: Int) throws {
        let run = try self.run(
            """
            (define-distributed-actor link :placement 'keyed :durable false
              (receive ((go reply-to) (! reply-to (await (? (actor link (mod (inc key) \(size))) go))))))
            (println (try (await (? (actor link 0) go)) (catch e (:message e))))
            """
        )

        let circle = (0...size).map { "link \(($0 + size - 1) % size)" }.joined(separator: " → ")
        let expected = "actors are waiting for each other in a cycle: \(circle);"
        #expect(run.lines.first?.contains(expected) == true, "\(run.lines)")
        #expect(run.notes.count == size)
    }

    @Test func `a failure keeps what was sent before the last wait, and nothing else`() throws {
        let run = try self.run(
            Self.squarer + """
                (define-distributed-actor printer (receive ((say text) (println text))))
                (define-distributed-actor clumsy :state 1
                  (receive
                    ((go printer other)
                     (become 2)
                     (! printer (say "before"))
                     (await (? other (square 1)))
                     (! printer (say "behind"))
                     (throw "no"))
                    ((look reply-to) (! reply-to state))))
                (define c (spawn-actor clumsy))
                (! c (go (spawn-actor printer) (spawn-actor squarer)))
                (println (await (? c look)))
                """
        )

        #expect(run.lines.sorted() == ["1", "before"])
    }

    @Test func `each store write takes effect once, however many actors compete`() throws {
        let run = try self.run(
            """
            (define bank (distributed-map "bank"))
            (define jobs (distributed-queue "jobs"))
            (define-distributed-actor teller
              (receive
                ((work reply-to)
                 (for (n (range 20))
                   (distributed-transaction (lambda () (update! bank :ann dec 1) (update! bank :bob inc 1)))
                   (enqueue! jobs n))
                 (try (distributed-transaction (lambda () (put! bank :ann 0) (throw "no"))) (catch _ nil))
                 (! reply-to (cas! bank :first nil 1)))))
            (put! bank :ann 1000)
            (put! bank :bob 0)
            (define winners (map await (map (lambda (_) (? (spawn-actor teller) work)) (range 8))))
            (println (get bank :ann) (get bank :bob) (count (filter (lambda (won) won) winners)))
            (println (sum (map (lambda (_) (dequeue! jobs)) (range 160))) (dequeue! jobs))
            """
        )

        #expect(run.lines == ["840 160 1", "1520 nil"])
    }

    @Test func `a stopped actor no longer exists for callers, watchers and discover-actors`() throws {
        let run = try self.run(
            Self.squarer + """
                (define-distributed-actor guard
                  (receive
                    ((end other reply-to) (become reply-to) (watch other) (watch other) (! other (bye)))
                    ((down _ why) (! state why))))
                (define all (map (lambda (_) (spawn-actor squarer)) (range 3)))
                (println (count (discover-actors 'squarer)))
                (println (await (? (spawn-actor guard) (end (first all)))))
                (println (await (? (spawn-actor guard) (end (first all)))))
                (println (reason (lambda () (await (? (first all) (square 1))))))
                (println (count (discover-actors 'squarer)))
                """
        )

        #expect(run.lines == ["3", "stopped", "gone", "squarer: the actor no longer exists", "2"])
    }

    @Test func `a supervisor restarts transient and durable actors together`() throws {
        let run = try self.run(
            """
            (define-supervisor boss :strategy 'one-for-all :max-restarts 2 :children [quick slow]
              (on-failure (lambda (_actor _error) 'reset)))
            (define-distributed-actor quick :state 0
              (receive ((add) (become (inc state))) ((fail) (throw "no")) ((look reply-to) (! reply-to state))))
            (define-distributed-actor slow :placement 'singleton :state 0
              (receive ((add) (become (inc state))) ((fail) (throw "no")) ((look reply-to) (! reply-to state))))
            (define all [(spawn-actor quick :state 10) (spawn-actor quick) (actor slow)])
            (define (look) (map (lambda (a) (await (? a look))) all))
            (define (wait) (if (= (look) [10 0 0]) "restarted" (wait)))
            (for (culprit [0 2])
              (for (a all) (! a (add)))
              (println (look))
              (! (nth all culprit) (fail))
              (println (wait)))
            (! (first all) (fail))
            (println (try (await (? (first all) look)) (catch e (:message e))))
            """
        )

        let round = ["[11 1 1]", "restarted"]
        #expect(run.lines == round + round + ["quick: the actor no longer exists"])
    }

    @Test func `timers fire in deadline order, and the program ends after the last one`() throws {
        let run = try self.run(
            """
            (define-distributed-actor clock
              (receive
                ((go) (for (n [30 10 20]) (send-after n (self) (ring n (now)))))
                ((ring n since) (println n (>= (- (now) since) n)))))
            (! (spawn-actor clock) (go))
            """
        )

        #expect(run.lines == ["10 true", "20 true", "30 true"])
    }

    @Test func `an infinite loop, an oversized state and an unknown message fail, and the actor continues`() throws {
        let run = try self.run(
            Self.squarer + """
                (define-distributed-actor glutton (receive ((swell _reply-to) (become (range 250000)))))
                (define s (spawn-actor squarer))
                (for (message ['hang 'novel]) (println (reason (lambda () (await (? s message))))))
                (println (reason (lambda () (await (? (spawn-actor glutton) swell)))))
                (println (await (? s (square 4))))
                """
        )

        let parts = ["infinite loop", "no receive clause matches the message", "split it into smaller parts", "16"]
        #expect(run.lines.count == 4 && zip(run.lines, parts).allSatisfy { $0.contains($1) }, "\(run.lines)")
    }

    @Test func `a request that no clause replies to fails when all actors are idle`() throws {
        let run = try self.run(
            """
            (define-distributed-actor mute (receive ((go _reply-to) nil)))
            (println (try (await (? (spawn-actor mute) go)) (catch e (:message e))))
            """
        )

        #expect(run.lines.first?.hasPrefix("no reply will arrive") == true)
    }
}
