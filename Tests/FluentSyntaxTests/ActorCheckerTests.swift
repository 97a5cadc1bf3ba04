import FluentSyntax
import Testing

@Suite struct ActorCheckerTests {
    private static let counter =
        "(define-distributed-actor counter :placement 'singleton :state 0 "
        + "(receive ((increment n) (become (+ state n))) ((get reply-to) (! reply-to state)))) "

    @Test func `the actors of the specification have no diagnostics`() throws {
        let source = try Fixtures.read("spec-01.fl")

        let checked = Frontend.check(source)

        #expect(checked.diagnostics == [], "\(DiagnosticRenderer(source: source).text(checked.diagnostics))")
        #expect(checked.program != nil)
    }

    @Test(arguments: [
        "(define-distributed-actor a (receive ((go) (stop))))",
        "(define-supervisor s :strategy 'rest-for-one :max-restarts 0 :within \"1 min\" :children [a] "
            + "(on-failure (lambda (actor error) (log-error actor) (if (permanent-failure? error) 'stop 'escalate)))) "
            + "(define-distributed-actor a (receive ((go) (stop)))) (define-supervisor top :children [s])",
        "(define-distributed-actor a :supervisor s (receive ((go) (stop)))) (define-supervisor s)",
        "(define-distributed-actor a (receive ((go) (become 1))) :version 2 :upgrade (fn (old) old) :exported true)",
        "(define-distributed-actor a :placement :keyed :durable false (receive (_ (println state key (self)))))",
        "(define-distributed-actor a :placement 'keyed :state [(key) (now) (uuid)] (receive ((go) (become (state)))))",
        "(define (step n) (become n) (send-after 5 (self) (go n))) "
            + "(define-distributed-actor a (receive ((go n) (step n))))",
        "(define-distributed-actor a (receive ((when (go n) (> n 1)) (become n)) ('tick (stop)) (other (become other))))",
        "(define-distributed-actor a (receive ((ask b) (? b (get 1))) ((answer (get _n) value) (become value))))",
        "(define-distributed-actor a (receive ((go) (let ((b (spawn-actor a :state 1))) (watch b))))) (spawn-actor a)",
        "(cluster:on-node-leave (lambda (node) (migrate-actors-from node) (rebalance-actors)))",
        "(define-distributed-actor a :placement 'singleton (receive ((go) (stop)))) "
            + "(define (all) (state-of (actor a))) (define-invariant quiet (lambda () (nil? (all))))",
    ])
    func `a valid actor has no diagnostics`(text: String) {
        #expect(Self.codes(text) == [])
    }

    @Test(arguments: [
        ("(define-supervisor)", "malformed-form"), ("(define-supervisor s (on-error inc))", "malformed-form"),
        ("(define-supervisor s (on-failure (lambda (actor) 'stop)))", "argument-count"),
        ("(define-supervisor s :strategy 'all)", "option-value"), ("(define-supervisor s :within 0)", "option-value"),
        ("(define-supervisor s :max-restarts -1)", "option-value"),
        ("(define-supervisor s :children [x])", "option-value"),
        ("(define-supervisor s :restarts 1)", "unknown-option"),
        ("(define-supervisor s (on-failure (lambda (actor error) (become 1))))", "no-actor"),
        ("(define-distributed-actor a :supervisor t (receive ((go) (stop))))", "option-value"),
        (
            "(define-distributed-actor a :supervisor s (receive ((go) (stop)))) (define-supervisor s) "
                + "(define-supervisor t :children [a])", "supervision"
        ),
        ("(define-supervisor s :supervisor s)", "supervision"),
        ("(define-distributed-actor)", "malformed-form"), ("(define-distributed-actor :state 1)", "malformed-form"),
        ("(define-distributed-actor a :state 1)", "missing-option"),
        ("(define-distributed-actor a (receive))", "malformed-form"),
        ("(define-distributed-actor a (receive (go)))", "malformed-form"),
        ("(define-distributed-actor a (receive ((go) (stop))) (receive ((go) (stop))))", "malformed-form"),
        ("(define-distributed-actor a (on-event inc) (receive ((go) (stop))))", "malformed-form"),
        ("(define-distributed-actor a (receive (_ (stop)) ((go) (stop))))", "unreachable-arm"),
        ("(define-distributed-actor a (receive ((go _) (stop)) ((go 1) (stop))))", "unreachable-arm"),
        ("(define-distributed-actor a (receive ('go (stop)) ((go) (stop))))", "unreachable-arm"),
        ("(define-distributed-actor a (receive (go (stop))))", "malformed-form"),
        ("(define-distributed-actor a (receive ((if _x) (stop))))", "reserved-name"),
        ("(define-distributed-actor a :plcement 'keyed (receive ((go) (stop))))", "unknown-option"),
        ("(define-distributed-actor a :placement 'single (receive ((go) (stop))))", "option-value"),
        ("(define-distributed-actor a :durable 1 (receive ((go) (stop))))", "option-value"),
        ("(define-distributed-actor a :version 0 (receive ((go) (stop))))", "option-value"),
        ("(define-distributed-actor a :upgrade (fn (old) old) (receive ((go) (stop))))", "missing-option"),
        ("(define-distributed-actor a :version 2 :upgrade (fn (a b c) c) (receive ((go) (stop))))", "argument-count"),
        ("(define-distributed-actor a :state (fn (x) x) (receive ((go) (stop))))", "cannot-travel"),
        ("(define-distributed-actor a (receive ((go) (become [inc (fn (x) x)]))))", "cannot-travel"),
        ("(define m {:f (fn (x) x)}) (define-distributed-actor a (receive ((go) (become m))))", "cannot-travel"),
        ("(define-distributed-actor a :durable true (receive ((go x) (await (? x (get))))))", "not-in-actor"),
        (
            "(define (ask x) (await (? x (get)))) (define-distributed-actor a :placement 'keyed (receive ((go x) (ask x))))",
            "not-in-actor"
        ),
        ("(define-distributed-actor a (receive ((go) (write-to-disk state))))", "not-in-actor"),
        ("(define-distributed-actor a (receive ((go) (cluster:leader))))", "not-in-actor"),
        ("(define-distributed-actor a :state (println 1) (receive ((go) (stop))))", "not-in-actor"),
        ("(define-distributed-actor a (receive ((go) (set-state 1))))", "no-state"),
        ("(define-distributed-actor a (receive ((go) (emit 1 2))))", "emit-outside-job"),
        ("(become 1)", "no-actor"), ("(define (f) (stop)) (f)", "no-actor"), ("(println (self))", "no-actor"),
        ("(do (define-distributed-actor a (receive ((go) (stop)))))", "inner-definition"),
        ("(define-invariant a)", "malformed-form"), ("(define-invariant a (lambda (x) x))", "argument-count"),
        ("(define-invariant a 1)", "option-type"), ("(define-invariant a (lambda () (println 1)))", "not-in-invariant"),
        ("(println (state-of 1))", "no-invariant"), ("(do (define-invariant a (lambda () 1)))", "inner-definition"),
        ("(receive ((go) 1))", "unknown-name"), ("(! 1)", "argument-count"), ("(send-after 1 2)", "argument-count"),
        ("(spawn-actor)", "argument-count"), ("(spawn-actor 'b)", "unknown-name"),
        ("(spawn-actor 'b :nod 1)", "unknown-option"),
        (
            "(define-mapreduce j :input (generate) :output (stdout) :map (lambda (r) (! r (go)) (emit 1 r)))",
            "not-in-job"
        ),
    ])
    func `an invalid use of actors gets the matching diagnostic`(text: String, code: String) {
        let codes = Self.codes(text)

        #expect(codes.contains(code), "\(codes)")
        #expect(codes.count <= 2, "\(codes)")
    }

    @Test(arguments: [
        ("(spawn-actor couner)", "did you mean counter?"), ("(actor counter 1)", "write (actor counter)"),
        ("(counter 1)", "send it a message: (! (actor counter) (message argument))"),
        ("(! (actor counter) (incremnt 1))", "did you mean increment?"),
        (
            "(? (actor counter) (increment 1))",
            "? passes the reply address as the last argument; write ((increment … reply-to) (! reply-to value))"
        ),
    ])
    func `a mistake gets a suggestion`(text: String, help: String) {
        let checked = Frontend.check(.make(Self.counter + text))

        #expect(checked.diagnostics.map(\.help) == [help])
    }

    @Test(arguments: [
        ("(! a (increment 5))", "(! a#0 '['increment 5])"), ("(? a get)", "(? a#0 'get)"),
        ("(? a (get))", "(? a#0 '['get])"), ("(! a (get))", "(! a#0 '['get])"), ("(! a [1 2])", "(! a#0 '[1 2])"),
        ("(! a (+ 1 2))", "(! a#0 (+ 1 2))"), ("(! a 'x)", "(! a#0 'x)"), ("(! a a)", "(! a#0 a#0)"),
        ("(! a (other a 1))", "(! a#0 ['other a#0 1])"), ("(! a (get a :k))", "(! a#0 (get a#0 :k))"),
        ("(! a (if a 1 2))", "(! a#0 (if a#0 1 2))"), ("(send-after 5 a (get))", "(send-after 5 a#0 '['get])"),
        ("(! counter (increment a))", "(! 'counter ['increment a#0])"),
    ])
    func `a message is data, and everything else is evaluated`(text: String, shape: String) throws {
        let source = "(lambda (a) a \(text)) " + Self.counter

        let program = try #require(Frontend.check(.make(source)).program)

        #expect(program.forms.first?.shape == "(fn [a#0] (do a#0 \(shape)))")
    }

    @Test(arguments: [
        "(define (stop x) (inc x)) (println (stop 1))", "(define (! n) (if (= n 0) 1 (* n (! (- n 1))))) (! 5)",
        "(define self 1) (define (watch a) a) (watch self)", "(lambda (actor state) (list actor state))",
        "(define (receive x) x) (receive 1)", "(let ((actor inc)) (actor 1))",
    ])
    func `a program without actors can use the names of actor builtins`(text: String) {
        #expect(Self.codes(text) == [])
    }

    private static func codes(_ text: String) -> [String] {
        Frontend.check(.make(text)).diagnostics.map(\.code)
    }
}
