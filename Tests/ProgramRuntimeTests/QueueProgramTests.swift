import DataService
import FluentSyntax
import JobExecution
import Locks
import Platform
import Testing

@testable import ProgramRuntime

/// Tests of programs with queues, locks, and actors that use the transactional store.
@Suite struct QueueProgramTests {
    private func run(_ text: String, options: RunOptions = RunOptions()) throws -> [String] {
        let observer = Recorder()
        let outcome = try MemoryCluster.outcome(of: text, options: options, observer: observer)
        if case .finished = outcome { return observer.lines }
        Issue.record("\(outcome)")
        return observer.lines
    }

    private func failure(of text: String) throws -> String {
        let outcome = try MemoryCluster.outcome(of: text, options: RunOptions(), observer: Recorder())
        guard case .failed(let text) = outcome else { return "\(outcome)" }
        return text
    }

    private static let data = """
        (define tasks (distributed-queue "work-queue" :ordering 'fifo :durability 'persistent :attempts 2))
        (define config (distributed-map "app-config"))
        (define (wait-for-end-of key) (when (contains? config key) (wait-for-end-of key)))

        """

    // MARK: Queues

    @Test func `items are dequeued in the order in which they were enqueued`() throws {
        let lines = try self.run(
            Self.data + """
                (enqueue! tasks {:job "process" :data [1 2]})
                (enqueue! tasks nil)
                (println (dequeue! tasks) (dequeue! tasks) (dequeue! tasks) (dequeue! tasks :wait 1))
                """
        )

        #expect(lines == ["{:job \"process\" :data [1 2]} nil nil nil"])
    }

    @Test func `a waiting consumer gets an item as soon as it is enqueued`() throws {
        let lines = try self.run(
            Self.data + """
                (define-distributed-actor producer :placement 'singleton
                  (receive ((add value) (enqueue! tasks value))))
                (send-after 20 (actor producer) (add "late"))
                (println (dequeue! tasks :wait "60 s"))
                """
        )

        #expect(lines == ["late"])
    }

    @Test func `an unacknowledged item is redelivered, and finally moves to the failure queue`() throws {
        let lines = try self.run(
            Self.data + """
                (enqueue! tasks "a")
                (define first-try (lease! tasks 10))
                (define second-try (lease! tasks 10 :wait "60 s"))
                (println (:value first-try) (:attempt first-try) (:value second-try) (:attempt second-try))
                (println (done! tasks first-try))
                (put! config :pause 1 :ttl 30)
                (wait-for-end-of :pause)
                (println (lease! tasks 10) (dequeue! (distributed-queue "work-queue" :failures true)))
                """
        )

        #expect(lines == ["a 1 a 2", "false", "nil a"])
    }

    @Test func `an item is acknowledged atomically with its result`() throws {
        let lines = try self.run(
            Self.data + """
                (enqueue! tasks 5)
                (enqueue! tasks 6)
                (define item (lease! tasks 60000))
                (distributed-transaction (lambda () (put! config :result (* 2 (:value item))) (done! tasks item)))
                (println (get config :result) (done! tasks item))
                (println (try (distributed-transaction (lambda () (put! config :result 0) (done! tasks item)))
                              (catch e (:error e)))
                         (get config :result))
                (println (distributed-transaction
                  (lambda () (enqueue! tasks 7) (list (dequeue! tasks) (dequeue! tasks) (dequeue! tasks)))))
                """
        )

        #expect(lines == ["10 false", "host 10", "[6 7 nil]"])
    }

    @Test func `concurrent programs that dequeue in transactions get each item once, in order`() throws {
        let log = try LocalDataLog()
        defer { log.close() }
        var options = RunOptions()
        options.data = log
        _ = try self.run(Self.data + "(for (i (range 300)) (enqueue! tasks i))", options: options)
        let taken = Mutex<[[Int]]>([])

        do {
            _ = try PinnedThreads(count: 3, name: "programs", isPinned: false) { [options] _ in
                let observer = Recorder()
                let text = """
                    (define (work)
                      (let ((item (distributed-transaction
                                    (lambda ()
                                      (let ((item (dequeue! tasks)))
                                        (when item (update! config :sum (lambda (sum) (+ (or sum 0) item))))
                                        item)))))
                        (when item (println item) (work))))
                    (work)
                    """
                _ = try? MemoryCluster.outcome(of: Self.data + text, options: options, observer: observer)
                taken.withLock { $0.append(observer.lines.compactMap { Int($0) }) }
            }
        }

        let lists = taken.withLock { $0 }
        #expect(lists.allSatisfy { $0 == $0.sorted() })
        #expect(lists.joined().sorted() == Array(0..<300))
    }

    // MARK: Locks

    @Test func `with-lock returns the value of its body and releases the lock, even if the body fails`() throws {
        let lines = try self.run(
            Self.data + """
                (define lock (distributed-lock "l" :lease 60000 :timeout 50))
                (println (with-lock lock (put! config :a 1) (get config :a)))
                (println (try (with-lock lock (throw "no")) (catch e e)) (with-lock lock 2))
                """
        )

        #expect(lines == ["1", "no 2"])
    }

    @Test func `only one program holds a lock at a time`() throws {
        let log = try LocalDataLog()
        defer { log.close() }
        var options = RunOptions()
        options.data = log
        let text =
            Self.data + """
                (for (i (range 50))
                  (with-lock (distributed-lock "l") (put! config :n (inc (get config :n 0)))))
                """

        do {
            _ = try PinnedThreads(count: 3, name: "programs", isPinned: false) { [options] _ in
                _ = try? MemoryCluster.outcome(of: text, options: options, observer: Recorder())
            }
        }

        #expect(try self.run(Self.data + "(println (get config :n))", options: options) == ["150"])
    }

    @Test func `a holder whose lease has expired can no longer write`() throws {
        let failure = try self.failure(
            of: Self.data + """
                (with-lock (distributed-lock "l" :lease 10)
                  (put! config :pause 1 :ttl 50)
                  (wait-for-end-of :pause)
                  (put! config :a 1))
                """
        )

        #expect(
            failure.contains("the lock l was lost: its lease expired after 10 ms without a write by its holder"),
            "\(failure)"
        )
    }

    @Test func `acquiring a lock that the program already holds fails instead of deadlocking`() throws {
        let failure = try self.failure(
            of: "(define l (distributed-lock \"l\")) (with-lock l (with-lock l 1))"
        )

        #expect(failure.contains("this program already holds l,"), "\(failure)")
    }

    // MARK: Actors

    private static let bank =
        Self.data + """
            (define-distributed-actor bank
              :placement 'keyed
              :state 0
              (receive
                ((pay from to n reply-to)
                 (let ((left (update! config from dec n)))
                   (put! config to (+ n (get config to)))
                   (when (< left 0) (throw "too little"))
                   (become (inc state))
                   (! reply-to left)))
                ((move from to n)
                 (update! config from dec n)
                 (update! config to inc n)
                 (become (inc state)))
                ((payments reply-to) (! reply-to state))))
            (put! config :ann 100)
            (put! config :bob 0)

            """

    @Test func `an actor's step changes the store and its own state atomically`() throws {
        let lines = try self.run(
            Self.bank + """
                (define b (actor bank "b"))
                (println (await (? b (pay :ann :bob 70))))
                (println (try (await (? b (pay :ann :bob 70))) (catch e "refused")))
                (println (get config :ann) (get config :bob) (await (? b (payments))))
                """
        )

        #expect(lines == ["30", "refused", "30 70 1"])
    }

    @Test func `many actors that change the same entry lose no updates`() throws {
        let lines = try self.run(
            Self.bank + """
                (for (n (range 50) key (range 8)) (! (actor bank key) (move :ann :bob (if (= (mod n 2) 0) 1 -1))))
                (define (payments) (sum (map (lambda (key) (await (? (actor bank key) (payments)))) (range 8))))
                (println (payments) (get config :ann) (get config :bob))
                """
        )

        #expect(lines == ["400 100 0"])
    }

    @Test func `an actor can open a map by name and dequeue items`() throws {
        let lines = try self.run(
            Self.data + """
                (define-distributed-actor worker :placement 'singleton :state []
                  (receive
                    ((work name)
                     (let ((item (dequeue! tasks)))
                       (when item
                         (put! (distributed-map name) item (* item item))
                         (become (conj state item))
                         (! (self) (work name)))))
                    ((all reply-to) (! reply-to state))))
                (for (i (range 5)) (enqueue! tasks i))
                (! (actor worker) (work "squares"))
                (define (wait) (let ((all (await (? (actor worker) (all))))) (if (= (count all) 5) all (wait))))
                (println (wait) (get (distributed-map "squares") 4))
                """
        )

        #expect(lines == ["[0 1 2 3 4] 16"])
    }
}
