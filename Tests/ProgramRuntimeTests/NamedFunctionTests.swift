import DataService
import FluentSyntax
import JobExecution
import Testing

@testable import ProgramRuntime

/// Tests of functions in messages and states, and of the globals that actors can use.
@Suite struct NamedFunctionTests {
    private func run(_ text: String, options: RunOptions = RunOptions()) throws -> [String] {
        let observer = Recorder()
        let outcome = try MemoryCluster.outcome(of: text, options: options, observer: observer)
        if case .finished = outcome { return observer.lines }
        Issue.record("\(outcome)")
        return observer.lines
    }

    private static func caller(isDurable: Bool) -> String {
        """
        (define (reason f) (try (f) (catch e (:message e))))
        (define (make-adder n) (lambda (x) (+ x n)))
        (define-distributed-actor caller :placement 'singleton :durable \(isDurable)
          (receive
            ((use f) (become f))
            ((use-later f reply-to) (send-after 1 (self) (apply-to f 4 reply-to)))
            ((apply-to f x reply-to) (! reply-to (f x)))
            ((run xs reply-to) (! reply-to (map state xs)))
            ((which reply-to) (! reply-to state))))
        (define (ask message) (await (? (actor caller) message)))

        """
    }

    @Test(arguments: [true, false])
    func `functions that no clause names can be passed in messages, states, timers and replies`(isDurable: Bool) throws
    {
        let lines = try self.run(
            Self.caller(isDurable: isDurable) + """
                (define add-five (make-adder 5))
                (! (actor caller) (use add-five))
                (println (ask '(run [1 2])))
                (define power (inc 1))
                (define (square x) (pow x power))
                (println (await (? (actor caller) (use-later square))))
                (! (actor caller) (use square))
                (println ((ask 'which) 7) (= (ask 'which) square) (= (ask 'which) add-five))
                (! (actor caller) (use inc))
                (println (ask '(run [1])) (= inc (ask 'which)))
                """
        )

        #expect(lines == ["[6 7]", "16", "49 true false", "[2] true"])
    }

    @Test func `a function in a state resolves to its definition in the calling version of the program`() throws {
        let log = try LocalDataLog()
        defer { log.close() }
        var options = RunOptions()
        options.data = log
        let caller = Self.caller(isDurable: true)

        _ = try self.run(caller + "(define (price x) x) (! (actor caller) (use price))", options: options)
        let changed = try self.run(
            caller + "(println (ask '(run [3]))) (define times 2) (define (price x) (* times x))",
            options: options
        )
        let removed = try self.run(caller + "(println (reason (lambda () (ask '(run [3])))))", options: options)

        #expect(changed == ["[6]"])
        #expect(removed.count == 1 && removed[0].contains("there is no function named price: define it"), "\(removed)")
    }

    @Test(arguments: [
        ("(! (actor caller) (use (make-adder 1)))", "contains an anonymous function"),
        ("(! {:actor \"caller\" :program \"other.fl\"} (use inc))", "which cannot be sent to other.fl"),
        ("(await (? (actor caller) (apply-to heavy 1)))", "at most 256 KiB"),
        ("(put! (distributed-map \"m\") 1 (first [reason]))", "a value that can be stored"),
    ])
    func `sending an unserialisable function fails with a reason, and other functions still work`(
        form: String,
        reason: String
    ) throws {
        let lines = try self.run(
            Self.caller(isDurable: false) + """
                (define many (range 100000))
                (define (heavy n) (nth many n))
                (println (reason (lambda () \(form))))
                (println (await (? (actor caller) (apply-to inc 1))))
                """
        )

        #expect(lines.count == 2 && lines[0].contains(reason) && lines[1] == "2", "\(lines)")
    }

    @Test(arguments: [true, false])
    func `actors see a global that is defined after they started, and keep their states`(isDurable: Bool) throws {
        let lines = try self.run(
            """
            (define-distributed-actor gauge :placement 'singleton :durable \(isDurable) :state 0
              (receive ((add n reply-to) (become (+ state n)) (! reply-to n)) ((room reply-to) (! reply-to (left state)))))
            (await (? (actor gauge) (add 3)))
            (define (left used) (- limit used))
            (println "between")
            (define limit 10)
            (println (await (? (actor gauge) room)))
            """
        )

        #expect(lines == ["between", "7"])
    }

    @Test(arguments: [true, false])
    func `only the first of two replies takes effect`(isDurable: Bool) throws {
        let lines = try self.run(
            """
            (define-distributed-actor twice :placement 'singleton :durable \(isDurable)
              (receive ((go reply-to) (! reply-to 1) (! reply-to 2))))
            (println (await (? (actor twice) go)))
            """
        )

        #expect(lines == ["1"])
    }
}
