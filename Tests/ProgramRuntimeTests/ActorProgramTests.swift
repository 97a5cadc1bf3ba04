import FluentSyntax
import JobExecution
import Locks
import Testing

@testable import ProgramRuntime

/// Programs whose actors run in this process.
@Suite struct ActorProgramTests {
    private func run(_ text: String) throws -> Recorder {
        let observer = Recorder()
        let outcome = try MemoryCluster.outcome(of: text, options: RunOptions(), observer: observer)
        if case .finished = outcome { return observer }
        Issue.record("\(outcome)")
        return observer
    }

    private static let counter = """
        (define-distributed-actor counter
          :placement 'singleton
          :state 0
          (receive
            ((increment n) (become (+ state n)))
            ((get reply-to) (! reply-to state))))

        """

    @Test func `the specification's counter counts`() throws {
        let run = try self.run(
            Self.counter + """
                (let ((remote-counter (spawn-actor counter :node "node2.cluster")))
                  (! remote-counter (increment 5))
                  (println (await (? remote-counter get))))
                (let ((counters (discover-actors 'counter)))
                  (for-each (lambda (actor) (! actor (increment 1))) counters))
                (println (await (? (actor counter) (get))))
                """
        )

        #expect(run.lines == ["5", "6"])
    }

    @Test func `no message is lost or handled twice, however many actors send to each other`() throws {
        let run = try self.run(
            """
            (define-distributed-actor ring
              :placement 'keyed
              :state 0
              (receive
                ((pass token hops)
                 (become (inc state))
                 (if (= hops 0)
                     (! (actor total) (arrived token))
                     (! (actor ring (mod (+ (* 7 key) token 1) 100)) (pass token (- hops 1)))))
                ((seen reply-to) (! reply-to state))))
            (define-distributed-actor total
              :placement 'singleton
              :state {:count 0 :sum 0}
              (receive
                ((arrived token) (become {:count (inc (get state :count)) :sum (+ (get state :sum) token)}))
                ((result reply-to) (! reply-to state))))

            (for-each (lambda (token) (! (actor ring (mod token 100)) (pass token 50))) (range 200))
            (define (wait-for-all)
              (let ((result (await (? (actor total) (result)))))
                (if (= (get result :count) 200) result (wait-for-all))))
            (println (get (wait-for-all) :sum))
            (println (sum (map (lambda (n) (await (? (actor ring n) (seen)))) (range 100))))
            """
        )

        #expect(run.lines == ["19900", "10200"])
    }

    @Test func `a message that fails changes nothing, and the caller receives the error`() throws {
        let run = try self.run(
            Self.counter + """
                (define c (actor counter))
                (! c (increment 2))
                (! c (increment "two"))
                (! c (no-such-message))
                (println (await (? c get)))
                (define-distributed-actor divider :placement 'singleton
                  (receive ((divide n reply-to) (! reply-to (quot 100 n)))))
                (println (try (await (? (actor divider) (divide 0))) (catch e "failed")))
                (println (await (? (actor divider) (divide 5))))
                """
        )

        #expect(run.lines == ["2", "failed", "20"])
        #expect(run.notes.count { $0.contains("did not handle increment") } == 1)
        #expect(run.notes.count { $0.contains("did not handle no-such-message") } == 1)
        #expect(run.notes.count { $0.contains("did not handle divide") } == 1)
    }

    @Test func `a program without actors may call the rebalancing and migration builtins`() throws {
        let run = try self.run("(rebalance-actors) (migrate-actors-from {:id 2}) (println 1)")

        #expect(run.lines == ["1"])
    }

    @Test func `delayed messages arrive when they are due, and the program ends after the last one`() throws {
        let run = try self.run(
            """
            (define-distributed-actor clock
              :placement 'singleton
              :state 3
              (receive
                ((tick)
                 (println "tick" state)
                 (become (- state 1))
                 (when (> state 1) (send-after 5 (self) (tick))))))
            (send-after 20 (actor clock) (tick))
            (println "begun")
            """
        )

        #expect(run.lines == ["begun", "tick 3", "tick 2", "tick 1"])
    }

    @Test func `an actor that stops is removed, and its watcher is notified`() throws {
        let run = try self.run(
            """
            (define-distributed-actor worker (receive ((work) (println "works") (stop))))
            (define-distributed-actor boss
              :placement 'singleton
              (receive
                ((hire) (let ((w (spawn-actor worker))) (watch w) (! w (work))))
                ((down actor reason) (println (get actor :actor) reason))))
            (! (actor boss) (hire))
            """
        )

        #expect(run.lines == ["works", "worker stopped"])
    }

    @Test func `a program that fails does not wait for its actors`() throws {
        let text = """
            (define-distributed-actor loop :placement 'singleton (receive ((again) (! (self) (again)))))
            (! (actor loop) (again))
            (println (quot 1 0))
            """

        let outcome = try MemoryCluster.outcome(of: text, options: RunOptions(), observer: Recorder())

        guard case .failed(let reason) = outcome else {
            Issue.record("\(outcome)")
            return
        }
        #expect(reason.contains("zero"))
    }

    @Test func `a program whose actors never end can be cancelled`() throws {
        let text = """
            (define-distributed-actor loop :placement 'singleton (receive ((again) (println "again") (! (self) (again)))))
            (! (actor loop) (again))
            """
        let observer = Recorder()

        let outcome = try MemoryCluster.outcome(of: text, options: RunOptions(), observer: observer) { program in
            observer.onLine.withLock { $0 = { program.cancel() } }
        }

        guard case .cancelled = outcome else {
            Issue.record("\(outcome)")
            return
        }
    }

    @Test func `a reply can be awaited twice`() throws {
        let run = try self.run(Self.counter + "(let ((q (? (actor counter) get))) (println (await q) (await q)))")

        #expect(run.lines == ["0 0"])
    }

    @Test func `a program that awaits a reply that can never arrive gets an error`() throws {
        let run = try self.run(
            """
            (define-distributed-actor mute :placement 'singleton (receive ((get _reply-to) nil)))
            (println (try (await (? (actor mute) get)) (catch error error)))
            """
        )

        #expect(run.lines.first?.contains("no reply will arrive") == true)
    }

    @Test func `actors are discovered as soon as they are spawned`() throws {
        let run = try self.run(
            """
            (define-distributed-actor worker (receive ((work) nil)))
            (for (_ (range 500)) (spawn-actor worker))
            (println (count (discover-actors 'worker)))
            """
        )

        #expect(run.lines == ["500"])
    }

    @Test func `actors can use definitions that appear later in the program`() throws {
        let run = try self.run(
            """
            (define-distributed-actor a :placement 'singleton (receive ((get reply-to) (! reply-to (twice limit)))))
            (define limit (parse-int (param "limit" "3")))
            (define (twice n) (* 2 n))
            (define (ask) (await (? (actor a) get)))
            (define answer (ask))
            (println answer)
            """
        )

        #expect(run.lines == ["6"])
    }

    @Test func `a program with actors is the only node of its cluster, and ends though it has hooks`() throws {
        let run = try self.run(
            Self.counter + """
                (cluster:on-node-leave (lambda (node) (migrate-actors-from node)))
                (println (cluster:node-count) (= (cluster:self) (cluster:leader)))
                """
        )

        #expect(run.lines == ["1 true"])
    }
}
