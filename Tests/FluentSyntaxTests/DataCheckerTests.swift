import Testing

@testable import FluentSyntax

/// The diagnostics for uses of the transactional store.
@Suite struct DataCheckerTests {
    private static let map = "(define config (distributed-map \"app-config\" :consistency 'strong :timeout 5000))\n"

    private static func diagnostics(_ text: String) -> [Diagnostic] {
        Frontend.check(SourceFile(name: "test.fl", text: text)).diagnostics
    }

    @Test(arguments: [
        "(put! config \"a\" 1 :ttl \"1 min\")", "(println (get config \"a\") (keys config))",
        "(update! config :n inc)", "(cas! config :n 1 2)", "(println (:n config))",
        "(distributed-transaction :coordinator (cluster:leader) :timeout 30000 (lambda () (update! config :n dec 5)))",
    ])
    func `a program can read and modify maps`(form: String) {
        #expect(Self.diagnostics(Self.map + form).map(\.message) == [])
    }

    @Test func `only eventually consistent data has a replication factor`() throws {
        let eventual = Self.diagnostics("(distributed-map \"c\" :replication 3 :consistency 'eventual)")
        let strong = Self.diagnostics("(distributed-map \"c\" :replication 3)")
        let none = Self.diagnostics("(distributed-set \"c\" :replication 0)")

        #expect(eventual == [])
        #expect(strong.map(\.message) == ["the option :replication applies only to eventually consistent maps"])
        #expect(none.map(\.code) == ["option-value"])
    }

    @Test(arguments: [
        ("(distributed-map)", "argument-count"), ("(distributed-map 5)", "option-value"),
        ("(distributed-map \"a\" :consistency 'weak)", "option-value"),
        ("(distributed-map \"a\" :timeout 0)", "option-value"), ("(distributed-map \"a\" :tmeout 5)", "unknown-option"),
        ("(map distributed-map [1])", "not-a-value"), ("(map update! [1])", "not-a-value"),
        ("(distributed-transaction (lambda (x) x))", "argument-count"),
        ("(distributed-transaction :timeout \"soon\" (lambda () 1))", "option-value"),
        ("(put! config :a (fn (x) x))", "cannot-travel"), ("(distributed-queue \"q\" :ordering 'any)", "option-value"),
        ("(distributed-queue \"q\" :attempts 0)", "option-value"), ("(with-lock config)", "argument-count"),
        ("(map with-lock [1])", "not-a-value"),
    ])
    func `an invalid use of the store is reported`(form: String, code: String) {
        #expect(Self.diagnostics(Self.map + form).first { $0.severity == .error }?.code == code)
    }

    @Test(arguments: [
        "(distributed-transaction (lambda () (println (get config :a))))",
        "(define (show x) (println x)) (distributed-transaction (lambda () (show (get config :a))))",
        "(update! config :a (fn (old) (println old) 1))", "(define (show x) (println x)) (update! config :a show)",
        "(distributed-transaction (lambda () (cluster:leader)))",
        "(distributed-transaction (lambda () (with-lock (distributed-lock \"l\") 1)))",
    ])
    func `a transaction cannot print, query the cluster or take a lock`(form: String) {
        let found = Self.diagnostics(Self.map + form).filter { $0.severity == .error }

        #expect(found.map(\.code) == ["not-in-transaction"])
        #expect(found.first?.help.isEmpty == false)
    }

    @Test func `actors can use the store but not locks`() {
        let found = Self.diagnostics(
            Self.map + """
                (define-distributed-actor a :placement 'singleton
                  (receive
                    ((one) (put! config :a (get config :b)) (enqueue! (distributed-queue "q") 1))
                    ((two) (with-lock (distributed-lock "l") 1))))
                """
        )

        #expect(found.map(\.code) == ["not-in-actor"])
        #expect(found.first?.help.hasPrefix("remove the lock") == true)
    }

    @Test func `job functions cannot access the store`() {
        let found = Self.diagnostics(
            Self.map + """
                (define-mapreduce job :input (distributed-files "a") :output (distributed-path "b")
                  :map (lambda (line) (emit line (get config line)))
                  :reduce (lambda (k vs) (put! (distributed-map "x") k (sum vs)) (emit k 1)))
                """
        )

        #expect(found.map(\.code) == ["cannot-travel", "not-in-job"])
        #expect(found.first?.message.hasPrefix("config is a distributed map") == true)
    }
}
