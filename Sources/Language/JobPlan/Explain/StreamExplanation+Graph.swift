import CoreTypes
import FluentSyntax
import WireFormat

/// A source, stage or sink, as shown in a dataflow's plan explanation.
struct ExplainedOperator {
    let name: String

    /// The processing steps that the operator itself performs.
    let steps: [StreamStep]

    /// The operator's inputs, each given as the upstream operator's name and the map function on that edge.
    let inputs: [(producer: String, map: String)]

    var lines: [String] {
        ["  \(self.name)"] + self.inputs.map { "    from \($0.producer) \($0.map)" }
            + self.steps.map { "    \($0.name) \($0.summary)" }
    }

    var node: JSONValue {
        let inputs: [JSONValue] = self.inputs.map {
            .object([.init("from", .string($0.producer)), .init("map", .string($0.map))])
        }
        return .object([
            .init("name", .string(self.name)), .init("inputs", .array(inputs)),
            .init("steps", .array(self.steps.map(\.node))),
        ])
    }
}

extension StreamExplanation {
    /// Returns the sources, stages and sinks of a dataflow in topological order.
    func operators(of graph: StreamGraph) -> [ExplainedOperator] {
        let printer = ExpressionPrinter()
        let definition = self.plan.definition
        let inputs: (StreamGraph.Consumer) -> [(producer: String, map: String)] = { consumer in
            graph.inputs(of: consumer).enumerated().map { port, index in
                let edge = graph.edges[index]
                guard edge.isExternal, case .stage(let stage) = consumer else {
                    return (graph.name(of: edge.producer), printer.text(edge.map.lambda))
                }
                return (graph.name(of: edge.producer), self.labels[stage]?.edges[port] ?? "")
            }
        }
        var operators = graph.sources.map { source in
            let calls = definition.sources[source.parts].map { StreamStep("source", printer.text($0.call)) }
            let steps = [
                StreamStep("decode", source.decode.summary),
                StreamStep("time", source.settings.time.map { printer.text($0.lambda) } ?? "provided by the source"),
                StreamStep("watermark", source.settings.watermarkSummary),
            ]
            return ExplainedOperator(name: source.name, steps: calls + steps, inputs: [])
        }
        for (index, stage) in graph.stages.enumerated() {
            let steps = self.labels[index].map { [StreamStep("query", $0.operation)] } ?? stage.steps
            operators.append(ExplainedOperator(name: stage.name, steps: steps, inputs: inputs(.stage(index))))
        }
        for (index, side) in definition.settings.sides.enumerated() {
            let late = graph.stages.filter { $0.window?.lateSide == index }.map {
                (producer: $0.name, map: "(late records)")
            }
            let steps = [StreamStep("format", side.format.summary), StreamStep("sink", printer.text(side.sink))]
            operators.append(
                ExplainedOperator(name: "sink \(side.name)", steps: steps, inputs: inputs(.sink(side: index)) + late)
            )
        }
        return operators
    }

    func dot(of graph: StreamGraph) -> String {
        let name = self.plan.definition.name
        var lines = ["digraph \(PlanExplanation.quoted(name)) {", "  rankdir=LR;", "  node [shape=box];"]
        for explained in self.operators(of: graph) {
            let label = ([explained.name] + explained.steps.map { "\($0.name) \($0.summary)" }).joined(separator: "\n")
            lines.append(
                "  \(PlanExplanation.quoted("\(name)/\(explained.name)")) [label=\(PlanExplanation.quoted(label))];"
            )
            lines += explained.inputs.map { "  \(self.edge($0.producer, explained.name));" }
        }
        return (lines + ["}"]).joined(separator: "\n") + "\n"
    }
}

extension StreamGraph.Stage {
    fileprivate var steps: [StreamStep] {
        switch self.kind {
        case .keyed(let keyed): return [keyed.operation.step(shape: keyed.shape, isKeyed: keyed.isKeyed)]
        case .external(let external): return [StreamStep("external", external.shape ?? "without state")]
        case .window(let window):
            if case .aggregates(let aggregates, _) = window.reduce, let first = aggregates.first,
                case .leading(let count, _) = first.function
            {
                return [StreamStep("top", "\(count) by \(first.input ?? "") for each \(window.grouping)")]
            }
            let lateness =
                window.allowedLateness == 0 ? "" : ", allowed lateness \(TimeSpan.text(of: window.allowedLateness))"
            return [
                StreamStep("window", window.specification.summary + lateness),
                StreamStep("trigger", window.trigger.summary), StreamStep("reduce", window.reduce.summary),
            ]
        }
    }
}
