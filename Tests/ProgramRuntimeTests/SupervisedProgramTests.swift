import JobExecution
import Testing

@testable import ProgramRuntime

/// Tests of programs with supervised actors.
@Suite struct SupervisedProgramTests {
    private func run(_ text: String) throws -> [String] {
        let observer = Recorder()
        let outcome = try MemoryCluster.outcome(of: text, options: RunOptions(), observer: observer)
        if case .finished = outcome { return observer.lines }
        Issue.record("\(outcome) \(observer.notes)")
        return observer.lines
    }

    /// Three actor types that keep a count and fail on request.
    private static let workers =
        ["a", "b", "c"].map { name in
            """
            (define-distributed-actor \(name) :placement 'keyed :state 0
              (receive
                ((add n) (become (+ state n)))
                ((fail) (become 100) (throw "no"))
                ((wrong) (+ state "text"))
                ((get reply-to) (! reply-to state))))

            """
        }.joined() + """
            (define (ask x) (await (? x (get))))
            (define (wait-for-zero x) (if (= (ask x) 0) 0 (wait-for-zero x)))
            (for (x [(actor a 1) (actor a 2) (actor b 1) (actor c 1)]) (! x (add 5)))

            """

    private static let reset = "(on-failure (lambda (_actor _error) 'reset))"

    private static let watcher = """
        (define-distributed-actor watcher :placement 'singleton
          (receive
            ((look-at x) (watch x))
            ((down x reason) (println (get x :actor) reason))
            ((ready reply-to) (! reply-to true))))
        (! (actor watcher) (look-at (actor a 1)))
        (await (? (actor watcher) (ready)))

        """

    @Test func `one-for-one resets only the failed actor to its initial state`() throws {
        let lines = try self.run(
            "(define-supervisor s :strategy 'one-for-one :children [a b c] \(Self.reset))" + Self.workers + """
                (! (actor a 1) (fail))
                (println (ask (actor a 1)) (ask (actor a 2)) (ask (actor b 1)) (ask (actor c 1)))
                """
        )

        #expect(lines == ["0 5 5 5"])
    }

    @Test func `one-for-all restarts all actors of the supervisor`() throws {
        let lines = try self.run(
            "(define-supervisor s :strategy 'one-for-all :children [a b c] \(Self.reset))" + Self.workers + """
                (! (actor b 1) (fail))
                (println (map wait-for-zero [(actor a 1) (actor a 2) (actor b 1) (actor c 1)]))
                """
        )

        #expect(lines == ["[0 0 0 0]"])
    }

    @Test func `rest-for-one restarts the failed actor and the children listed after it`() throws {
        let lines = try self.run(
            "(define-supervisor s :strategy 'rest-for-one :children [a b c] \(Self.reset))" + Self.workers + """
                (! (actor b 1) (fail))
                (println (map wait-for-zero [(actor b 1) (actor c 1)]) (ask (actor a 1)) (ask (actor a 2)))
                """
        )

        #expect(lines == ["[0 0] 5 5"])
    }

    @Test func `an actor without a supervisor keeps its state after a failure`() throws {
        let lines = try self.run(
            "(define-supervisor s :children [b])" + Self.workers + "(! (actor a 1) (fail)) (println (ask (actor a 1)))"
        )

        #expect(lines == ["5"])
    }

    @Test func `the supervisor's function sees the actor and the error, and may stop it`() throws {
        let lines = try self.run(
            """
            (define-supervisor s :children [a]
              (on-failure (lambda (actor error)
                            (println "failed" (get actor :key) (if (string? error) error (get error :error)))
                            (if (permanent-failure? error) 'stop 'restart))))
            """ + Self.workers + Self.watcher + """
                (! (actor a 1) (fail))
                (println (ask (actor a 1)))
                (! (actor a 1) (wrong))
                """
        )

        #expect(lines.prefix(3) == ["failed 1 no", "5", "failed 1 type-mismatch"])
        #expect(lines.last?.hasPrefix("a failed: + needs a number") == true)
    }

    @Test func `an actor is stopped if it exceeds the restart limit`() throws {
        let lines = try self.run(
            "(define-supervisor s :children [a] :max-restarts 2 :within \"1 h\")" + Self.workers + Self.watcher + """
                (for (_i (range 3)) (! (actor a 1) (fail)))
                """
        )

        #expect(lines == ["a failed: uncaught throw: no"])
    }

    @Test func `concurrent failures of many actors are counted once each`() throws {
        let lines = try self.run(
            "(define-supervisor s :children [a] :max-restarts 79 :within \"1 h\")" + Self.workers + Self.watcher + """
                (for (key (range 8)) (! (actor a key) (add 1)) (! (actor watcher) (look-at (actor a key))))
                (await (? (actor watcher) (ready)))
                (for (_i (range 10) key (range 8)) (! (actor a key) (fail)))
                """
        )

        #expect(lines == ["a failed: uncaught throw: no"])
    }

    @Test func `an exhausted supervisor escalates to its parent, which restarts all of its children`() throws {
        let lines = try self.run(
            """
            (define-supervisor inner :children [a b] :max-restarts 0)
            (define-supervisor outer :children [inner c]
              (on-failure (lambda (actor _error) (println "outer" (get actor :actor)) 'reset)))
            """ + Self.workers + """
                (! (actor a 1) (fail))
                (println (map wait-for-zero [(actor a 1) (actor a 2) (actor b 1)]) (ask (actor c 1)))
                """
        )

        #expect(lines == ["outer a", "[0 0 0] 5"])
    }

    @Test func `a supervisor whose function fails escalates to its parent`() throws {
        let lines = try self.run(
            """
            (define-supervisor inner :children [a] (on-failure (lambda (_actor error) (get error :no-such-field))))
            (define-supervisor outer :children [inner]
              (on-failure (lambda (_actor error) (println "outer" error) 'stop)))
            """ + Self.workers + Self.watcher + "(! (actor a 1) (fail))"
        )

        #expect(lines == ["outer no", "a failed: uncaught throw: no"])
    }

    @Test func `an actor restarts with the state that it was spawned with`() throws {
        let lines = try self.run(
            """
            (define-supervisor s)
            (define-distributed-actor w :supervisor s :state 1
              (receive ((add) (become (inc state))) ((fail) (throw "no")) ((get reply-to) (! reply-to state))))
            (define x (spawn-actor w :state 7))
            (! x (add))
            (! x (fail))
            (println (await (? x (get))))
            """
        )

        #expect(lines == ["7"])
    }
}
