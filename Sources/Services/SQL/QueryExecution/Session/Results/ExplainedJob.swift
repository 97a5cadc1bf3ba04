internal import QueryPlan
package import WireFormat

/// The plan of one SQL or batch dataflow job, as displayed by `weir explain`.
package struct ExplainedJob: Sendable {
    package let name: String
    let graph: QueryGraph
    var kind = "sql"

    package var text: String { "job \(self.name)\n" + self.graph.explained() }

    /// The job and its stages as JSON, with stages numbered from 1.
    package var json: JSONValue {
        let stages = self.graph.stages.enumerated().map { index, stage -> JSONValue in
            let operators = zip(stage.labels, stage.estimates).map { label, rows -> JSONValue in
                let estimate = Int64(min(rows, 1e18).rounded())
                return .object([.init("operator", .string(label)), .init("estimatedRows", .integer(estimate))])
            }
            return .object([
                .init("stage", .integer(Int64(index + 1))),
                .init("parallelism", .integer(Int64(stage.parallelism))),
                .init("inputs", .array(Self.inputs(of: stage).map { .integer(Int64($0)) })),
                .init("operators", .array(operators)),
            ])
        }
        return .object([
            .init("name", .string(self.name)), .init("kind", .string(self.kind)), .init("stages", .array(stages)),
        ])
    }

    /// The stages as a Graphviz graph.
    package var dot: String {
        var lines = ["digraph \"\(Self.escaped(self.name))\" {", "  node [shape=box];"]
        for (index, stage) in self.graph.stages.enumerated() {
            let label = (["stage \(index + 1)"] + stage.labels).map { Self.escaped($0) + "\\l" }.joined()
            lines.append("  stage\(index + 1) [label=\"\(label)\"];")
            lines += Self.inputs(of: stage).map { "  stage\($0) -> stage\(index + 1);" }
        }
        return lines.joined(separator: "\n") + "\n}\n"
    }

    private static func inputs(of stage: QueryStage) -> [Int] {
        Set((stage.partitionedInputs + stage.broadcastInputs).flatMap(\.stages)).sorted().map { $0 + 1 }
    }

    private static func escaped(_ text: String) -> String {
        text.map { $0 == "\"" || $0 == "\\" ? "\\\($0)" : $0.isNewline ? " " : String($0) }.joined()
    }
}
