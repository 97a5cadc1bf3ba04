import DataCore
import DataService
import Engine
import FluentSyntax
import JobExecution
import Locks
import Platform
import Testing

@testable import ProgramRuntime

/// Tests of programs that use an in-process transactional store.
@Suite struct DataProgramTests {
    private func run(_ text: String, options: RunOptions = RunOptions()) throws -> [String] {
        let observer = Recorder()
        let outcome = try MemoryCluster.outcome(of: text, options: options, observer: observer)
        if case .finished = outcome { return observer.lines }
        Issue.record("\(outcome)")
        return observer.lines
    }

    private func failure(of text: String, options: RunOptions = RunOptions()) throws -> String {
        let outcome = try MemoryCluster.outcome(of: text, options: options, observer: Recorder())
        guard case .failed(let text) = outcome else { return "\(outcome)" }
        return text
    }

    private static let map = "(define config (distributed-map \"app-config\" :consistency 'strong :timeout 5000))\n"

    // MARK: Maps

    @Test func `entries exist until they are removed`() throws {
        let lines = try self.run(
            Self.map + """
                (put! config "version" "1.0")
                (println (get config "version") (get config "other") (get config "other" 5) (contains? config "version"))
                (remove! config "version")
                (println (get config "version") (contains? config "version"))
                """
        )

        #expect(lines == ["1.0 nil 5 true", "nil false"])
    }

    @Test func `values of all types round-trip, and equal keys refer to the same entry`() throws {
        let lines = try self.run(
            Self.map + """
                (put! config :a {:list [1 2.5 nil true] "text" (set ['x])})
                (println (get config "a") (:a config))
                (put! config 1.0 "one")
                (println (get config 1) (sort (map str (keys config))))
                """
        )

        let value = "{:list [1 2.5 nil true] \"text\" #{x}}"
        #expect(lines == ["\(value) \(value)", "one [\"1\" \"a\"]"])
    }

    @Test func `cas! replaces a value only if it is the expected one, and treats a missing entry as nil`() throws {
        let lines = try self.run(
            Self.map + """
                (println (cas! config "version" "1.0" "1.1"))
                (println (cas! config "version" nil "1.0"))
                (println (cas! config "version" "1.0" "1.1") (get config "version"))
                """
        )

        #expect(lines == ["false", "true", "true 1.1"])
    }

    @Test func `update! passes the old value as the first argument and returns the new value`() throws {
        let lines = try self.run(
            Self.map + """
                (put! config :balance 500)
                (println (update! config :balance dec 100))
                (println (update! config :names (fn (old name) (conj (or old []) name)) "ann"))
                (println (get config :balance) (get config :names))
                """
        )

        #expect(lines == ["400", "[\"ann\"]", "400 [\"ann\"]"])
    }

    @Test func `entries with a time to live expire automatically`() throws {
        let lines = try self.run(
            Self.map + """
                (put! config "session" 1 :ttl "20 ms")
                (println (get config "session"))
                (define (wait) (if (contains? config "session") (wait) "gone"))
                (println (wait))
                """
        )

        #expect(lines == ["1", "gone"])
    }

    @Test(arguments: [
        "(update! config :a (lambda (n) (and n (inc n))))", "(cas! config :a 1 2)",
        "(distributed-transaction (lambda () (put! config :a 1 :ttl 200) (update! config :a inc)))",
    ])
    func `an entry keeps its expiry time when it is updated, but not when it is replaced by put!`(change: String) throws
    {
        let lines = try self.run(
            Self.map + """
                (for (key [:b :a]) (put! config key 1 :ttl 200))
                (put! config :b 3)
                \(change)
                (put! config :later 1 :ttl 200)
                (define (wait) (when (contains? config :later) (wait)))
                (wait)
                (println (get config :a) (get config :b))
                """
        )

        #expect(lines == ["nil 3"])
    }

    @Test func `string keys are stored in the log as they were written`() throws {
        let log = try LocalDataLog()
        defer { log.close() }
        var options = RunOptions()
        options.data = log

        _ = try self.run(Self.map + "(put! config \"user:1\" 7)", options: options)

        let key = try #require(DataKey(map: "app-config", [6] + Array("user:1".utf8)))
        let row = try DataStore.row(from: try log.askAndWait(.row(key)))
        #expect(row?.value == [4, 7, 0, 0, 0, 0, 0, 0, 0])
    }

    @Test(arguments: [
        ("(put! {} :a 1)", "put! needs a distributed map, got a map: use (assoc m key value)"),
        ("(first config)", "got a distributed map: use get, contains? or keys to read the map"),
        ("(put! config :a (get {:f println} :f))", "put! needs a value that can be stored"),
        ("(put! config (join (range 5000)) 1)", "the key is 18891 bytes, but the limit is 4096"),
        ("(put! config :a (join (range 400000)))", "the value is 2288891 bytes, but the limit is 1048576"),
        ("(put! config :a 1 :ttl 0)", "expected a duration of at least 1 ms"),
        ("(distributed-map (join (range 100)))", "must be 1 to 100 bytes long"),
    ])
    func `an invalid call fails with advice`(text: String, reason: String) throws {
        let failure = try self.failure(of: Self.map + text)

        #expect(failure.contains(reason), "\(failure)")
    }

    @Test func `a program that cannot reach its cluster's store does not fall back to a local one`() throws {
        var options = RunOptions()
        options.actors = .nowhere("submit two programs")

        let failure = try self.failure(of: Self.map + "(put! config :a 1)", options: options)

        #expect(failure.contains("submit two programs"))
    }

    // MARK: Transactions

    /// The transfer example, copied verbatim from the specification.
    private static let transfer = """
        (distributed-transaction
          :coordinator (cluster:leader)
          :timeout 30000
          (lambda ()
            (update! account1 :balance dec 100)
            (update! account2 :balance inc 100)))

        """

    private static let accounts = """
        (define account1 (distributed-map "account1"))
        (define account2 (distributed-map "account2"))
        (put! account1 :balance 500)
        (put! account2 :balance 20)

        """

    @Test func `the specification's transfer moves an amount`() throws {
        let lines = try self.run(
            Self.accounts + Self.transfer + "(println (get account1 :balance) (get account2 :balance))"
        )

        #expect(lines == ["400 120"])
    }

    @Test func `a transaction returns its value, or changes nothing if it fails`() throws {
        let lines = try self.run(
            Self.accounts + """
                (define (transfer amount)
                  (distributed-transaction
                    (lambda ()
                      (update! account2 :balance inc amount)
                      (when (< (update! account1 :balance dec amount) 0) (throw "too much"))
                      (get account1 :balance))))
                (println (transfer 100) (try (transfer 1000) (catch e e)))
                (println (get account1 :balance) (get account2 :balance))
                """
        )

        #expect(lines == ["400 too much", "400 120"])
    }

    @Test func `a nested transaction whose error is caught is rolled back without the outer one`() throws {
        let lines = try self.run(
            Self.accounts + """
                (distributed-transaction
                  (lambda ()
                    (put! account1 :balance 1)
                    (try
                      (distributed-transaction (lambda () (put! account2 :balance 2) (throw "no")))
                      (catch _e nil))
                    (put! account1 :note (get account2 :balance))))
                (println (get account1 :balance) (get account1 :note) (get account2 :balance))
                """
        )

        #expect(lines == ["1 20 20"])
    }

    @Test func `concurrent programs that transfer money between the same accounts lose none`() throws {
        let log = try LocalDataLog()
        defer { log.close() }
        var options = RunOptions()
        options.data = log
        _ = try self.run(Self.accounts, options: options)
        let text = """
            (define account1 (distributed-map "account1"))
            (define account2 (distributed-map "account2"))
            (define (move from to n)
              (distributed-transaction
                (lambda ()
                  (let ((sum (+ (get from :balance) (get to :balance))))
                    (unless (= sum 520) (throw sum)))
                  (update! from :balance dec n)
                  (update! to :balance inc n))))
            (for (i (range 200)) (move account1 account2 i) (move account2 account1 i))

            """
        let ended = Mutex(0)

        do {
            _ = try PinnedThreads(count: 4, name: "programs", isPinned: false) { [options] _ in
                guard let outcome = try? MemoryCluster.outcome(of: text, options: options, observer: Recorder()),
                    case .finished = outcome
                else { return }
                ended.withLock { $0 += 1 }
            }
        }

        #expect(ended.withLock { $0 } == 4)
        let lines = try self.run(
            "(define a (distributed-map \"account1\")) (define b (distributed-map \"account2\"))"
                + "(println (get a :balance) (get b :balance))",
            options: options
        )
        #expect(lines == ["500 20"])
    }

    /// Returns options that make a concurrent writer change the entry `n` before each of a program's first `count`
    /// calls.
    private func options(with log: LocalDataLog, changing count: Int64) throws -> RunOptions {
        let key = try #require(DataKey(map: "app-config", [6] + Array("n".utf8)))
        let changed = Mutex<Int64>(0)
        var options = RunOptions()
        options.data = log
        options.isWanted = {
            let number = changed.withLock { changed in
                changed = min(changed + 1, count + 1)
                return changed
            }
            guard number <= count else { return true }
            let value = [4] + (0..<8).map { UInt8(truncatingIfNeeded: number >> (8 * $0)) }
            _ = try? log.commitAndWait(DataTransaction(operations: [.set(key, value, milliseconds: nil)]))
            return true
        }
        return options
    }

    @Test func `a transaction that always conflicts fails at its timeout`() throws {
        let log = try LocalDataLog()
        defer { log.close() }

        let failure = try self.failure(
            of: Self.map + "(distributed-transaction :timeout 30 (lambda () (update! config :n inc)))",
            options: try self.options(with: log, changing: .max - 1)
        )

        #expect(failure.contains("the transaction was aborted after"), "\(failure)")
    }

    @Test func `an error caused by a stale read is discarded and the transaction is retried`() throws {
        let log = try LocalDataLog()
        defer { log.close() }

        let lines = try self.run(
            Self.map + """
                (println (distributed-transaction
                  (lambda ()
                    (let ((n (get config :n)))
                      (when (and (< n 50) (nil? (get config :other))) (throw n))
                      n))))
                """,
            options: try self.options(with: log, changing: 50)
        )

        #expect(lines == ["50"])
    }

    // MARK: Prefixes and watches

    @Test func `entries with a common key prefix are listed in key order`() throws {
        let lines = try self.run(
            Self.map + """
                (for (key ["user:b" "use" :user:a 7]) (put! config key 1))
                (println (scan-map config "user:") (count (scan-map config)))
                """
        )

        #expect(lines == [#"[["user:a" 1] ["user:b" 1]] 4"#])
    }

    @Test func `a watcher is notified of every later change to its map, including the last ones by actors`() throws {
        let lines = try self.run(
            Self.map + """
                (define-distributed-actor late :placement 'singleton (receive ((go) (put! config :z [:done]))))
                (put! config :before 0)
                (watch-map config (lambda (key value) (println key value)))
                (do (put! config :a 1) (put! (distributed-map "other") :a 9) (put! config :a 2) (remove! config :a))
                (send-after 5 (actor late) (go))
                """
        )

        #expect(lines == ["a 1", "a 2", "a nil", "z [:done]"])
    }

    @Test func `a watcher that lags too far behind gets the newest values`() throws {
        let lines = try self.run(
            Self.map + """
                (define large (range 50000))
                (put! config :before [0])
                (watch-map config (lambda (key value) (println key (first value))))
                (for (n (range 100)) (put! config :a [n large]))
                """
        )

        #expect(lines == ["a 99"])
    }
}
