import FluentSyntax
import Testing

@testable import JobPlan

@Suite struct StreamGraphTests {
    private static let window = "(window (tumbling-window 10) (group-by :k (aggregate :n (count))))"

    private static func graph(_ clauses: String) throws -> StreamGraph {
        let job = try JobText("(define-dataflow job (source in (kafka-topic \"in\") :time :ts) \(clauses))")
        let dataflow = try DataflowDefinition(form: job.form, values: job.values, range: job.range)
        let stream = try StreamDefinition(dataflow) { _ throws(JobDefinitionError) in
            throw JobDefinitionError(problems: [])
        }
        return StreamPlan(stream, options: PlanOptions(parallelism: 1)).graph
    }

    @Test func `a processor becomes a chain that keeps its operator IDs`() throws {
        let text =
            "(define-stream-processor job :source (kafka-topic \"in\") (deduplicate :id :within 5) \(Self.window))"
        let graph = try JobText(text).streamPlan().graph

        #expect(graph.stages.map(\.operatorID) == ["deduplicate(id)", "window"])
        #expect(graph.edges.map(\.consumer) == [.stage(0), .stage(1), .sink(side: nil)])
        #expect(graph.directOutput(of: 1) == 2)
    }

    @Test func `operator IDs do not depend on the order of the flows`() throws {
        let flows = ["(flow a in \(Self.window) \(Self.window))", "(flow b in (deduplicate :id :within 5))"]
        for order in [flows, flows.reversed()] {
            let graph = try Self.graph(order.joined() + "(sink a (stdout)) (sink b (stdout))")

            let ids = graph.stages.compactMap(\.operatorID).sorted()
            #expect(ids == ["a/window(k)", "a/window(k)/2", "b/deduplicate(id)"])
            #expect(graph.outputs(of: .source(0)).count == 1)
        }
    }

    @Test func `steps that a stream cannot run are refused by name`() {
        let late = "(window (tumbling-window 10) :allowed-lateness 5 (group-by :k (aggregate :n (count))))"
        let cases = [
            ("(sort :k)", "sort is not supported"), ("(limit 3)", "limit is not supported"),
            ("\(Self.window) (top 10001 :by :n :per :window-end)", "cannot keep 10001 records"),
            ("\(late) (key-by :k) \(Self.window)", "cannot follow a window with :trigger or :allowed-lateness"),
        ]
        for (steps, message) in cases {
            let error = #expect(throws: JobDefinitionError.self) {
                try Self.graph("(flow a in \(steps)) (sink a (stdout))")
            }

            let found = error?.problems.first?.message ?? ""
            #expect(found.contains(message))
        }
    }
}
