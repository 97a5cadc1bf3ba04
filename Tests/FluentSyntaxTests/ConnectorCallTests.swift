import CoreTypes
import FluentSyntax
import Synchronization
import Testing

/// The queries that the checker makes about sources and sinks, and where it reports the problems found.
@Suite struct ConnectorCallTests {
    private static let map = ":map (lambda (record) (emit record 1))"

    @Test(arguments: [
        ("(define-mapreduce j :input USE :output (stdout) \(map))", [ConnectorRole.batchSource]),
        ("(define-mapreduce j :input (generate) :output USE \(map))", [.batchSink]),
        ("(define-mapreduce j :input (generate) :output (stdout) :on-error (dead-letter USE) \(map))", [.batchSink]),
        ("(define-streaming-job j :input USE :window (global-window) \(map))", [.streamSource]),
        ("(define-streaming-job j :input (generate) :late USE :window (global-window) \(map))", [.streamSink]),
        ("(define-streaming-job j :input (generate) :sides {:odd USE} :window (global-window) \(map))", [.streamSink]),
        ("(define-stream-processor j :source (union (generate) :b USE))", [.streamSource]),
        ("(define-stream-processor j :source (generate) :sink USE)", [.streamSink]),
        ("(define-stream-processor j :source (generate) (side :odd USE))", [.streamSink]),
        ("(define-stream-processor j :source (generate) (enrich (table USE :key :id) :on :id))", [.streamSource]),
        ("(define s USE) (define-stream-processor j :source (generate) :sink s)", [.streamSink]),
        (
            "(define s USE) (define-stream-processor j :source (generate) :sink s) "
                + "(define-mapreduce k :input s :output (stdout) \(map))",
            [.batchSource, .streamSink]
        ),
        ("(define-stream-processor j :source (generate) :sink (if (param \"x\" true) USE (stdout)))", [.streamSink]),
        ("(define (make) USE) (println (make))", [nil]),
    ])
    func `a call is checked in each role that it has in the program`(text: String, roles: [ConnectorRole?]) {
        let connectors = Checker([])

        _ = Frontend.check(.make(text.replacing("USE", with: "(kafka-topic \"t\")")), connectors: connectors)

        #expect(connectors.uses.filter { $0.name == "kafka-topic" }.map(\.role) == roles)
    }

    @Test func `registered connectors are called like built-in ones`() {
        let connectors = Checker([], names: ["directory", "split"])
        let map = "(define-mapreduce j :input (directory \"x\") :output (stdout) \(Self.map))"

        let checked = Frontend.check(.make("\(map) (println (split \"a b\" \" \"))"), connectors: connectors)
        let mistaken = Frontend.check(.make("(println (directori \"x\") directory)"), connectors: connectors)

        #expect(checked.diagnostics.isEmpty)
        #expect(connectors.uses.filter { $0.name == "directory" }.map(\.role) == [.batchSource])
        #expect(!connectors.uses.contains { $0.name == "split" })
        #expect(mistaken.diagnostics.map(\.help) == ["did you mean directory?", "write (directory)"])
    }

    @Test func `a format has the role of the enclosing call`() {
        let connectors = Checker([])
        let output = ":output (distributed-path \"out\" :format (csv :separator \";\"))"

        _ = Frontend.check(
            .make("(define-mapreduce j :input (generate) \(output) \(Self.map))"),
            connectors: connectors
        )

        #expect(connectors.uses.filter { $0.name == "csv" }.map(\.role) == [.batchSink])
    }

    @Test func `values that are known only at run time are passed as unknown`() throws {
        let connectors = Checker([])
        let call = "(distributed-files topic [\"a\" topic] :recursive (param \"r\" true) :format 'csv :header first)"

        _ = Frontend.check(.make("(define topic (param \"t\"))\n(println \(call))"), connectors: connectors)

        let use = try #require(connectors.uses.first { $0.name == "distributed-files" })
        #expect(use.arguments.map(Self.text) == ["unknown", "unknown"])
        #expect(use.options.mapValues(Self.text) == ["recursive": "unknown", "format": "csv", "header": "sum or so"])
    }

    @Test(arguments: [
        (ConnectorProblem.Place.call, "(distributed-files \"a\" \"b\" :recursive 7)"), (.argument(1), "\"b\""),
        (.optionName("recursive"), ":recursive"), (.optionValue("recursive"), "7"),
    ])
    func `a connector problem is an error at its location`(place: ConnectorProblem.Place, marked: String) throws {
        let text = "(println (distributed-files \"a\" \"b\" :recursive 7))"

        let checked = Frontend.check(.make(text), connectors: Checker([ConnectorProblem(place, code: "odd", "is odd")]))

        let diagnostic = try #require(checked.diagnostics.first)
        #expect(checked.diagnostics.map(\.code) == ["odd"])
        #expect(checked.program == nil)
        let bytes = Array(text.utf8)[diagnostic.range.start..<diagnostic.range.end]
        #expect(String(decoding: bytes, as: UTF8.self) == marked)
    }

    @Test func `connector problems are reported with other errors, except on values that already have one`() {
        let replies = [
            ConnectorProblem(.optionValue("format"), code: "again", "is wrong"),
            ConnectorProblem(.optionName("recursive"), code: "odd", "is odd"),
        ]

        let checked = Frontend.check(
            .make("(prinln 1)\n(println (distributed-files \"a\" :format 'cvs :recursive 7))"),
            connectors: Checker(replies)
        )

        #expect(checked.diagnostics.map(\.code) == ["unknown-name", "option-value", "odd"])
    }

    private static func text(_ value: ConnectorUse.Value) -> String {
        switch value {
        case .unknown: "unknown"
        case .constant(.symbol(let name)): name
        case .constant: "sum or so"
        case .function: "function"
        case .call(let name): "(\(name) …)"
        }
    }
}

/// A connector checker that records each query and always returns the same problems.
private final class Checker: ConnectorChecking {
    private let replies: [ConnectorProblem]
    private let asked = Mutex<[ConnectorUse]>([])

    let names: Set<String>

    init(_ replies: [ConnectorProblem], names: Set<String> = []) {
        self.replies = replies
        self.names = names
    }

    var uses: [ConnectorUse] { self.asked.withLock { $0 } }

    func problems(with use: ConnectorUse) -> [ConnectorProblem] {
        self.asked.withLock { $0.append(use) }
        return self.replies
    }

    func givesTime(_ name: String) -> Bool { true }
}
