import CoreTypes
package import FluentSyntax
package import WireFormat

/// The plans of a streaming job in human-readable and machine-readable form.
///
/// Secrets are omitted, and locations appear as `line:column`.
package struct StreamExplanation: Sendable {
    /// The descriptions of external stages and their incoming edges, keyed by stage index.
    package typealias Labels = [Int: (operation: String, edges: [String])]

    let plan: StreamPlan
    let source: SourceFile
    let labels: Labels

    package init(_ plan: StreamPlan, source: SourceFile, labels: Labels = [:]) {
        self.labels = labels
        self.plan = plan
        self.source = source
    }

    /// The logical and optimised plans as indented text.
    package var text: String {
        let definition = self.plan.definition
        let position = self.source.position(of: definition.range.start)
        var lines = [
            "stream \(definition.name) (\(position))",
            "  on error: \(definition.settings.onError.summary)",
        ]
        if let graph = self.plan.dataflow {
            lines += ["", "operators"] + self.operators(of: graph).flatMap(\.lines)
        } else {
            lines += ["", "logical plan"] + definition.steps.map { "  \($0.name) \($0.summary)" }
            lines += ["", "optimised plan"] + self.plan.steps.map { "  \($0.name) \($0.summary)" }
        }
        lines += ["", "rewrites"] + self.plan.rewrites.map { "  \($0.line(in: self.source))" }
        return lines.joined(separator: "\n") + "\n"
    }

    /// The explanation as JSON.
    ///
    /// Members may be added but are never removed.
    package var json: JSONValue {
        let definition = self.plan.definition
        if let graph = self.plan.dataflow {
            return .object([
                .init("stream", .string(definition.name)),
                .init("place", self.source.node(for: definition.range)),
                .init("on-error", .string(definition.settings.onError.summary)),
                .init("operators", .array(self.operators(of: graph).map(\.node))),
                .init("rewrites", .array(self.plan.rewrites.map { $0.node(in: self.source) })),
            ])
        }
        return .object([
            .init("stream", .string(definition.name)),
            .init("place", self.source.node(for: definition.range)),
            .init("on-error", .string(definition.settings.onError.summary)),
            .init("logical", .array(definition.steps.map(\.node))),
            .init("optimised", .array(self.plan.steps.map(\.node))),
            .init("rewrites", .array(self.plan.rewrites.map { $0.node(in: self.source) })),
            .init("columns", .count(self.plan.columnCount)),
        ])
    }

    /// The optimised plan in Graphviz format, with a node for each step and branches for side outputs.
    package var dot: String {
        if let graph = self.plan.dataflow { return self.dot(of: graph) }
        let name = self.plan.definition.name
        var lines = ["digraph \(PlanExplanation.quoted(name)) {", "  rankdir=LR;", "  node [shape=box];"]
        let steps = self.numberedSteps
        for (id, step) in steps {
            let text = PlanExplanation.quoted("\(step.name)\n\(step.summary)")
            lines.append("  \(PlanExplanation.quoted("\(name)/\(id)")) [label=\(text)];")
        }
        let chain = steps.filter { !$0.step.isSide }
        for (producer, consumer) in zip(chain, chain.dropFirst()) {
            let style = producer.step.name == "shuffle" ? " [style=bold, label=\"hash\"]" : ""
            lines.append("  \(self.edge(producer.id, consumer.id))\(style);")
        }
        for side in steps where side.step.isSide {
            let producers = side.step.name == "late" ? ["window"] : ["reduce", "process", "join"]
            guard let producer = chain.last(where: { producers.contains($0.step.name) }) else { continue }
            lines.append("  \(self.edge(producer.id, side.id)) [style=dashed];")
        }
        return (lines + ["}"]).joined(separator: "\n") + "\n"
    }

    /// The steps, each paired with a unique ID.
    ///
    /// For example, the second map step has the ID `map-2`.
    private var numberedSteps: [(id: String, step: StreamStep)] {
        var counts: [String: Int] = [:]
        return self.plan.steps.map { step in
            counts[step.name, default: 0] += 1
            let count = counts[step.name] ?? 1
            return (count == 1 ? step.name : "\(step.name)-\(count)", step)
        }
    }

    func edge(_ producer: String, _ consumer: String) -> String {
        let name = self.plan.definition.name
        return "\(PlanExplanation.quoted("\(name)/\(producer)")) -> \(PlanExplanation.quoted("\(name)/\(consumer)"))"
    }
}

/// One step in a stream's plan explanation.
struct StreamStep {
    let name: String
    let summary: String

    /// Whether the step is a side output for late records or alerts.
    var isSide: Bool { self.name == "late" || self.name == "alerts" }

    init(_ name: String, _ summary: String) {
        self.name = name
        self.summary = summary
    }

    var node: JSONValue {
        .object([.init("kind", .string(self.name)), .init("summary", .string(self.summary))])
    }
}

extension StreamDefinition {
    /// The steps as written in the program.
    var steps: [StreamStep] {
        let printer = ExpressionPrinter()
        return self.steps(
            decode: self.settings.format.summary,
            time: self.settings.time.map { printer.text($0.lambda) },
            map: printer.text(self.map.lambda),
            columnCount: self.columnCount,
            stages: self.stages,
            reduce: self.reduce
        )
    }

    fileprivate func steps(
        decode: String,
        time: String?,
        map: String,
        columnCount: Int,
        stages: [StreamStage],
        reduce: WindowReduce?
    ) -> [StreamStep] {
        let printer = ExpressionPrinter()
        var steps = [
            StreamStep("source", printer.text(self.input)),
            StreamStep("decode", decode),
            StreamStep("time", time ?? "provided by the source"),
            StreamStep("watermark", self.settings.watermarkSummary),
            StreamStep("map", map),
        ]
        var shipped = columnCount
        for stage in stages {
            if stage.isKeyed { steps.append(StreamStep("shuffle", "by key, ships records")) }
            steps.append(stage.operation.step(shape: stage.shape, isKeyed: stage.isKeyed))
            steps.append(StreamStep("map", printer.text(stage.map.lambda)))
            shipped = stage.columnCount
        }
        if let window = self.window, let reduce {
            steps += [
                StreamStep("shuffle", "by key, ships \(Self.columns(shipped))"),
                StreamStep("window", window.summary + self.settings.latenessSummary),
                StreamStep("trigger", self.settings.trigger.summary),
                StreamStep("reduce", reduce.summary),
            ]
        }
        steps += [
            StreamStep("format", self.settings.sinkFormat.summary),
            StreamStep("sink", self.output.map(printer.text) ?? "(stdout)"),
        ]
        if let late = self.settings.late { steps.append(StreamStep("late", printer.text(late))) }
        if let alerts = self.settings.alerts { steps.append(StreamStep("alerts", printer.text(alerts))) }
        return steps
    }

    private static func columns(_ count: Int) -> String {
        switch count {
        case 0: "no values"
        case 1: "one value"
        default: "\(count) values"
        }
    }
}

extension StreamPlan {
    /// The steps after optimisation.
    var steps: [StreamStep] {
        let printer = ExpressionPrinter()
        return self.definition.steps(
            decode: self.decode.summary,
            time: self.time.map { printer.text(($0.overFields ?? $0.whole).lambda) },
            map: printer.text(self.map.closure.lambda),
            columnCount: self.columnCount,
            stages: self.stages,
            reduce: self.reduce
        )
    }
}

extension StreamStage.Operation {
    func step(shape: String, isKeyed: Bool) -> StreamStep {
        let printer = ExpressionPrinter()
        switch self {
        case .pass: return StreamStep("pass", isKeyed ? shape : "in the subtask that read the record")
        case .deduplicate(let within): return StreamStep("deduplicate", "\(shape), within \(TimeSpan.text(of: within))")
        case .join(let join): return StreamStep("join", "\(shape), \(printer.text(join.function.lambda))")
        case .pattern(let pattern):
            let conditions: [String] = pattern.clauses.map { printer.text($0.condition.lambda) }
            let limit: String = TimeSpan.text(of: pattern.within)
            return StreamStep("pattern", "\(shape) within \(limit), conditions \(conditions.joined(separator: " "))")
        case .process(let functions):
            let order: String = functions.isOrdered ? ", in event-time order" : ""
            let ttl = order + (functions.timeToLive.map { ", state TTL \(TimeSpan.text(of: $0))" } ?? "")
            let timer = functions.onTimer.map { ", on timer \(printer.text($0.lambda))" } ?? ""
            return StreamStep("process", "\(shape)\(ttl), on event \(printer.text(functions.onEvent.lambda))\(timer)")
        }
    }
}

extension StreamDefinition {
    /// The `:time` function as a parameter name and a body, or nil if the source provides the event time.
    package var timeExpression: (parameter: String, body: String)? { self.settings.time?.printedParts }
}

extension Closure {
    /// The name of the first parameter and the text of the body.
    var printedParts: (parameter: String, body: String)? {
        self.lambda.parameters.first.map { ($0.name, self.printedBody(depth: 0)) }
    }

    /// The nesting of captured functions beyond which their own variables are not shown.
    private static let printedDepthLimit: Int = 2

    /// The text of the body, inside a `let` that binds the captured variables.
    private func printedBody(depth: Int) -> String {
        let body = ExpressionPrinter().text(self.lambda.body)
        guard depth < Self.printedDepthLimit else { return body }
        let bindings = zip(self.lambda.captured, self.captured).map { variable, value -> String in
            guard case .function(let closure) = value else { return "(\(variable.name) \(value.sourceText))" }
            let parameters = closure.lambda.parameters.map(\.name).joined(separator: " ")
            return "(\(variable.name) (lambda (\(parameters)) \(closure.printedBody(depth: depth + 1))))"
        }
        return bindings.isEmpty ? body : "(let (\(bindings.joined(separator: " "))) \(body))"
    }
}

extension StreamDefinition.Settings {
    var watermarkSummary: String {
        let bound = self.outOfOrdernessBound.map { "\(TimeSpan.text(of: $0)) behind the newest event time" }
        let drift = self.driftLimit.map { ", splits pause when \(TimeSpan.text(of: $0)) ahead" } ?? ""
        let specifiesLateness = self.allowedLateness > 0 || self.late != nil
        let standard =
            "the source's default delay\(specifiesLateness ? "" : ", no late records if all sources are files")"
        let idle = self.idleAfter == .max ? "never idle" : "idle after \(TimeSpan.text(of: self.idleAfter))"
        return "\(bound ?? standard), \(idle)\(self.advancesWhenIdle ? ", then follows the clock" : "")" + drift
    }

    fileprivate var latenessSummary: String {
        self.allowedLateness == 0
            ? "" : ", retained for \(TimeSpan.text(of: self.allowedLateness)) to accept late records"
    }
}

extension WindowSpecification {
    /// A short description of the window.
    var summary: String {
        switch self {
        case .tumbling(let size, let offset):
            "tumbling, \(TimeSpan.text(of: size))" + (offset == 0 ? "" : ", offset by \(TimeSpan.text(of: offset))")
        case .clock(let window):
            "\(window.count == 1 ? "tumbling" : "sliding"), \(window.lengthText) in time zone \(window.zone)"
                + (window.offset == 0 ? "" : ", offset by \(TimeSpan.text(of: window.offset))")
        case .sliding(let size, let slide):
            "sliding, \(TimeSpan.text(of: size)), one every \(TimeSpan.text(of: slide))"
        case .session(let gap): "session, with an inactivity gap of \(TimeSpan.text(of: gap))"
        case .count(let count, let slide): "count, the last \(count) records, one window every \(slide)"
        case .global: "global"
        }
    }
}

extension TriggerSpecification {
    var summary: String {
        var parts: [String] = []
        if let span = self.earlyMilliseconds { parts.append("every \(TimeSpan.text(of: span)) before the end") }
        if let count = self.earlyCount { parts.append("every \(count) records before the end") }
        parts.append("at the end")
        parts.append(self.firesOnEachLateRecord ? "on each late record" : "for late records in batches")
        return parts.joined(separator: ", ")
    }
}

extension WindowReduce {
    var summary: String {
        let printer = ExpressionPrinter()
        switch self {
        case .general(let closure): return "\(printer.text(closure.lambda)) over its values"
        case .aggregates(let aggregates, let result):
            let texts = aggregates.map(\.summary).joined(separator: ", ")
            return "\(printer.text(result.lambda)) over \(texts)"
        }
    }
}

extension WindowAggregate {
    fileprivate var summary: String {
        self.function.name + (self.column.map { " of value \($0)" } ?? "")
    }
}

extension WindowAggregate.Function {
    /// The function's name as it is written in a stream processor.
    var name: String {
        switch self {
        case .count: "count"
        case .countDistinct: "count-distinct"
        case .countDistinctApproximate: "count-distinct-approx"
        case .sum: "sum"
        case .min: "min"
        case .max: "max"
        case .mean: "mean"
        case .first: "first"
        case .last: "last"
        case .collect: "collect"
        case .accumulate: "accumulate"
        case .top(let count), .leading(let count, _): "top \(count)"
        case .quantile(let fraction): "quantile \(fraction)"
        }
    }
}
