import Testing

@testable import FluentSyntax

@Suite struct DataflowCheckerTests {
    private static func text(_ clauses: String) -> String {
        "(define-dataflow d (source orders (distributed-files \"o\") :time :ts) \(clauses))"
    }

    private static func check(_ text: String) -> CheckedProgram {
        Frontend.check(SourceFile(name: "d.fl", bytes: Array(text.utf8)))
    }

    @Test(arguments: [
        ("(flow f orders)", false),
        ("(flow f (union orders orders) (distinct) (distinct [:a :b]) (limit 0)) :on-error 'skip", false),
        ("(flow f (full-join (orders [:a :b]) (orders [:c :d]) merge) (sort :a (descending :b)))", false),
        ("(flow f orders (group-by :window-end (aggregate :n (count))) (top 3 :by :n :per :a) (map :n))", false),
        ("(flow t orders (columns :id 'bigint)) (flow f (sql \"SELECT * FROM T\"))", false),
        ("(flow f orders (window (tumbling-window 5) (group-by :a (aggregate :n (count))) :allowed-lateness 5))", true),
        ("(flow f orders (process :a (on-event (lambda (event) (emit state)))))", true),
        ("(source more (kafka-topic \"t\")) (flow f (union orders more))", true),
    ])
    func `a valid dataflow is a batch job or a stream`(clauses: String, isStream: Bool) {
        let checked = Self.check(Self.text(clauses + " (sink f (stdout))"))

        #expect(checked.diagnostics.map(\.message) == [])
        #expect(checked.program?.definesStream == isStream)
    }

    @Test(arguments: [
        ("(flow f ordres)", "this dataflow has no source or flow named ordres"),
        ("(flow f g) (flow g orders)", "g is used before it is defined"),
        ("(flow f orders) (flow f orders)", "this dataflow already has a source or flow named f"),
        ("(flow f orders) (flow g orders)", "no flow or sink reads g"),
        ("(flow f (sql \"SELECT * FROM orders\"))", "no flow or sink reads orders"),
        ("(flow f orders (sotr :a))", "a flow has no step sotr"),
        ("(flow f orders (join (orders :a) (orders :a)))", "join is the input of a flow, not a step"),
        ("(flow f (join (orders :a) (orders [:a :b])))", "the two sides of a join need keys of the same shape"),
        ("(flow f orders (top 3 :per :a))", "top has missing or unexpected arguments"),
        ("(flow f orders (limit -1))", "limit needs a number of records, found -1"),
        ("(flow f orders) :time :ts", "define-dataflow has no option :time"),
    ])
    func `a mistake causes one error`(clauses: String, message: String) {
        #expect(Self.check(Self.text(clauses + " (sink f (stdout))")).diagnostics.map(\.message) == [message])
    }

    @Test func `a dataflow needs a sink`() {
        #expect(Self.check(Self.text("")).diagnostics.map(\.code) == ["missing-option"])
    }

    @Test func `a program can bind the names of the form`() {
        let text = "(define (define-dataflow source flow) (+ source flow)) (define sink 1) (define-dataflow sink 2)"

        #expect(Self.check(text).diagnostics.map(\.message) == [])
    }
}
