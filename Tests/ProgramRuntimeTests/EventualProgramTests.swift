import ConnectorCatalog
import FluentSyntax
import Foundation
import JobExecution
import Testing

@testable import ProgramRuntime

/// Programs with eventually consistent data in this process.
@Suite struct EventualProgramTests {
    private static let definitions = """
        (define cache (distributed-map "cache" :consistency 'eventual :replication 3))
        (define visits (distributed-counter "visits"))
        (define tags (distributed-set "tags"))
        (define (why f) (try (f) (catch e (get e :message))))

        """

    private func run(_ text: String, options: RunOptions = RunOptions()) throws -> [String] {
        let observer = Recorder()
        let program = try #require(Frontend.check(SourceFile(name: "test.fl", text: Self.definitions + text)).program)
        let outcome = LocalProgram(program, connectors: ConnectorCatalog.standard, options: options, observer: observer)
            .run()
        if case .finished = outcome { return observer.lines }
        Issue.record("\(outcome)")
        return observer.lines
    }

    /// Evaluates an expression at the top level if `place` is nil, or else in a clause of an actor with the options
    /// `place`.
    private func value(of expression: String, in place: String?) throws -> String? {
        guard let place else { return try self.run("(println \(expression))").first }
        return try self.run(
            """
            (define-distributed-actor worker :placement 'singleton \(place)
              (receive ((work reply-to) (! reply-to (str \(expression))))))
            (println (await (? (actor worker) (work))))
            """
        ).first
    }

    private static let places: [String?] = [nil, ":durable true", ":durable false"]

    @Test(arguments: Self.places)
    func `a program reads its own writes to a map`(place: String?) throws {
        let expression = """
            (do (put! cache :a {:n 1}) (put! cache "b" 2) (put! cache "c" 3) (remove! cache "c")
                [(get cache "a") (get cache "c" 0) (contains? cache "b") (contains? cache "c") (keys cache)])
            """

        #expect(try self.value(of: expression, in: place) == "[{:n 1} 0 true false [\"a\" \"b\"]]")
    }

    @Test(arguments: Self.places)
    func `counters add and subtract, also per key and beyond 64 bits`(place: String?) throws {
        let expression = """
            (let ((before (get-value visits)))
              (increment! visits) (increment! visits 10) (decrement! visits) (decrement! visits 2)
              (increment! cache "a" 5) (remove! cache "a") (increment! cache "a")
              (increment! cache "b" 9223372036854775807) (increment! cache "b")
              [before (get-value visits) (get cache "a") (get cache "b")])
            """

        #expect(try self.value(of: expression, in: place) == "[0 8 1 9223372036854775808]")
    }

    @Test(arguments: Self.places)
    func `a set holds each member once`(place: String?) throws {
        let expression = """
            (do (add! tags :b) (add! tags "a") (add! tags "a") (add! tags 1) (remove! tags 1.0)
                [(members tags) (contains? tags "b") (contains? tags 1)])
            """

        #expect(try self.value(of: expression, in: place) == "[[\"a\" :b] true false]")
    }

    @Test(
        arguments: Self.places,
        [
            ("(cas! cache 1 2 3)", "'strong"), ("(update! cache 1 inc)", "'strong"),
            ("(distributed-transaction (lambda () (increment! visits)))", "'strong"),
            ("(do (increment! cache 1) (put! cache 1 2))", "holds a counter"),
            ("(do (put! cache 1 2) (increment! cache 1))", "not a counter"),
            ("(increment! (distributed-map \"s\") 1)", ":consistency 'eventual"), ("(increment! cache)", "map key"),
            ("(increment! visits 1.5)", "needs an integer"), ("(add! cache 1)", "needs a distributed set"),
            ("(get tags 1)", "add!, remove!"),
        ]
    )
    func `an invalid call fails with advice`(place: String?, call: (text: String, hint: String)) throws {
        let message = try self.value(of: "(why (lambda () \(call.text)))", in: place)

        #expect(message?.contains(call.hint) == true, "\(message ?? "")")
    }

    @Test func `the writes of a durable clause apply only if it commits`() throws {
        let lines = try self.run(
            """
            (define-distributed-actor worker :placement 'singleton
              (receive ((work n reply-to) (increment! visits n) (when (= n 10) (throw "no")) (! reply-to n))))
            (for (n [1 10 100]) (try (await (? (actor worker) (work n))) (catch e e)))
            (println (get-value visits))
            """
        )

        #expect(lines == ["101"])
    }

    @Test func `a long clause of a transient actor increments once for each call`() throws {
        let lines = try self.run(
            """
            (define-distributed-actor worker :placement 'keyed :durable false
              (receive ((work reply-to) (increment! visits) (for (_i (range 20000)) (inc 1)) (! reply-to true))))
            (for (n (range 20)) (await (? (actor worker (mod n 2)) (work))))
            (println (get-value visits))
            """
        )

        #expect(lines == ["20"])
    }

    @Test func `a watcher gets each change in order`() throws {
        let lines = try self.run(
            """
            (put! cache "old" 0)
            (watch-map cache (lambda (key value) (println key value)))
            (do (put! cache "a" 1) (remove! cache "a") (remove! cache "a") (increment! cache "n") (increment! cache "n"))
            (println (scan-map cache "o"))
            """
        )

        #expect(lines == ["a 1", "a nil", "n 1", "n 2", "[[\"old\" 0]]"])
    }

    @Test func `a state directory keeps the data between runs`() throws {
        let directory = FileManager.default.temporaryDirectory.appending(path: "weir-eventual-\(UUID())")
        defer { try? FileManager.default.removeItem(at: directory) }
        var options = RunOptions()
        options.streaming.stateDirectory = directory.path
        let program = "(increment! visits) (add! tags (get-value visits)) (println (members tags))"

        let runs = [try self.run(program, options: options), try self.run(program, options: options)]

        #expect(runs == [["[1]"], ["[1 2]"]])
    }

    @Test func `the functions of a job read and write in program order`() throws {
        let lines = try self.run(
            """
            (put! cache "step" 2)
            (define-mapreduce numbers
              :input (generate :records 100)
              :output (stdout)
              :map (lambda (_key _line) (emit "all" (get cache "step")))
              :reduce (lambda (key counts)
                        (let ((before (get cache key 0)))
                          (put! cache key (sum counts))
                          (add! tags [before (get cache key)]))))
            (await (job:wait-completion (submit-job numbers)))
            (println (members tags))
            """
        )

        #expect(lines == ["[[0 200]]"])
    }

    @Test func `members can be used as the name of a message`() throws {
        let lines = try self.run(
            """
            (define-distributed-actor echo :placement 'singleton (receive ((members n) (println n))))
            (! (actor echo) (members 1))
            """
        )

        #expect(lines == ["1"])
    }
}
