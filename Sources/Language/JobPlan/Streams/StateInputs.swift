package import FluentSyntax

/// The parts of a program that compute and select the records of a stateful operator.
///
/// Checkpoints store their hashes, so the texts must not be reworded.
package struct StateInputs: Sendable {
    /// A setting, a function, or a function together with its role.
    struct Part: Hashable {
        let text: String
        let function: Closure?

        init(_ text: String, _ function: Closure? = nil) { (self.text, self.function) = (text, function) }
    }

    /// The functions that compute the keys and values.
    var functions: [Closure] = []

    /// The same without the inputs of the aggregates, or nil unless the operator is a window with an `aggregate` form.
    package internal(set) var grouping: [Closure]?

    /// Everything else that determines keys or values, by the description that messages use.
    var definitions: [String: Set<Part>] = [:]

    /// The sources and filters, which decide only which records arrive.
    var selection: Set<Part> = []

    /// The number of lookups so far, because their order decides which one supplies a field that several have.
    var lookupCount: Int = 0

    mutating func add(lookup parts: Set<Part>, as name: String) {
        self.lookupCount += 1
        let numbered: [Part] = parts.map { Part("\(self.lookupCount) \($0.text)", $0.function) }
        self.definitions[name, default: []].formUnion(numbered)
    }

    /// Records which records the functions of a union's branch receive, which the list of all functions does not show.
    ///
    /// The entries of the sources can be compared even if the branch has been renamed.
    mutating func add(unionBranch name: String, _ functions: [Closure], in dataflow: DataflowDefinition) {
        let upstream: Set<String> = dataflow.flows.reversed().reduce(into: [name]) { names, flow in
            if names.contains(flow.name) { names.formUnion(flow.head.inputs) }
        }
        let steps = Set<Part>([Part("steps")] + functions.map { Part("", $0) })
        self.definitions["a step of \(name)"] = steps.union(functions.isEmpty ? [] : upstream.map { Part($0) })
        for source in dataflow.sources where upstream.contains(source.name) {
            self.definitions["a step after \(source.name)", default: []].formUnion(steps)
        }
    }

    /// Adds the inputs of another branch.
    mutating func merge(_ other: StateInputs) {
        var seen: Set<Closure> = []
        self.functions = (self.functions + other.functions).filter { seen.insert($0).inserted }
        self.definitions.merge(other.definitions) { $0.union($1) }
        self.selection.formUnion(other.selection)
        self.lookupCount = max(self.lookupCount, other.lookupCount)
    }

    func adding(_ steps: some Collection<ProcessingStep>) -> StateInputs {
        var inputs: StateInputs = self
        inputs.functions += steps.transformations
        for step in steps {
            switch step {
            case .function(.filter, let function): inputs.selection.insert(Part("filter", function.closure(named: "r")))
            case .enrich(let enrichment): inputs.add(lookup: [Part(enrichment.text)], as: "a lookup")
            case .function, .side: break
            }
        }
        return inputs
    }

    /// Adds a source, which has no name unless it is part of a dataflow.
    mutating func add(source call: ConnectorCall, named name: String?, _ settings: StreamDefinition.Settings) {
        let parts: [StreamSourceCall] = StreamSourceCall.parts(of: call)
        let delimiters: [Part] = parts.compactMap { $0.call.option("delimiter").map { Part($0.sourceText) } }
        self.definitions["the event time of \(name ?? "the source")"] = [Part("time", settings.time)]
        self.definitions["the format of \(name ?? "the source")"] = Set([Part(settings.format.text)] + delimiters)
        self.selection.insert(Part("source \(name ?? "") \(parts.map(\.name).sorted().joined(separator: " "))"))
    }
}

extension StreamProcessing {
    /// The inputs of each stateful operator, apart from the source.
    var stateInputs: [String: StateInputs] {
        var inputs: [String: StateInputs] = [:]
        var upstream: [Closure] = []
        for stage in self.stages {
            upstream += stage.operation.emittingFunctions
            let keys = stage.group.keys + (stage.sides?.rightGroup.keys ?? [])
            if let id = stage.operatorID {
                inputs[id] = StateInputs().adding(self.steps.prefix(stage.stepCount))
                inputs[id]?.functions += upstream + keys.map(\.function.asClosure)
            }
            if case .join(let join) = stage.operation { upstream.append(join.function) }
        }
        guard !self.aggregates.isEmpty else { return inputs }
        var window: StateInputs = StateInputs().adding(self.steps)
        window.functions += upstream + self.group.keys.map(\.function.asClosure)
        window.grouping = window.functions
        window.functions += self.aggregates.compactMap(\.input?.asClosure)
        inputs[StreamDefinition.windowOperatorID] = window
        return inputs
    }
}

extension ProcessingStep.Enrichment {
    fileprivate var text: String {
        let options: [ConnectorOption] = self.table.options.filter { $0.name != "memory" }
        let table = ConnectorCall(
            name: self.table.name,
            arguments: self.table.arguments,
            options: options.sorted { $0.name < $1.name },
            range: self.range
        )
        return "\(Constant.connector(table).sourceText) as \(self.name ?? "") drops \(self.dropsMissing)"
    }
}

extension RecordFormat {
    fileprivate var text: String {
        guard case .csv(let dialect) = self else { return self.name }
        let separator: UInt8 = dialect.separator ?? CSVDialect.standardSeparator
        let bytes: [UInt8] = [separator, dialect.escape ?? 0, dialect.comment ?? 0, dialect.decimal ?? 0]
        let types: [String] =
            switch dialect.types {
            case .text: []
            case .inferred: ["inferred"]
            case .named(let types): types.map { "\($0.key) \($0.value.rawValue)" }.sorted()
            }
        return "csv \(dialect.hasHeader) \(dialect.quotes != false) \(bytes) \(dialect.names ?? []) \(types)"
    }
}

extension DataflowDefinition {
    /// Everything that defines each lookup table, by its name.
    var lookupParts: [String: Set<StateInputs.Part>] {
        let lookups: Set<String> = self.lookups
        var parts: [String: Set<StateInputs.Part>] = [:]
        for source in self.sources where lookups.contains(source.name) {
            parts[source.name] = [
                .init(Constant.connector(source.call).sourceText), .init(source.settings.format.text),
            ]
        }
        for flow in self.flows where lookups.contains(flow.name) {
            var own: [StateInputs.Part] = flow.steps.flatMap(\.operation.parts)
            switch flow.head {
            case .name, .union: break
            case .join(let join): own += join.parts + [.init("join", join.function)]
            case .sql(let query): own.append(.init("sql", query.asClosure))
            }
            let numbered = own.enumerated().map { StateInputs.Part("\($0) \($1.text)", $1.function) }
            parts[flow.name] = flow.head.inputs.reduce(Set(numbered)) { $0.union(parts[$1] ?? []) }
        }
        return parts
    }
}

extension DataflowDefinition.Join {
    var parts: [StateInputs.Part] {
        let interval: String = self.interval.map { "\($0.lowerBound) \($0.upperBound)" } ?? ""
        return [.init("\(self.kind) \(interval)")] + self.leftKey.parts("left") + self.rightKey.parts("right")
    }
}

extension DataflowDefinition.Operation {
    fileprivate var parts: [StateInputs.Part] {
        switch self {
        case .records(let segment), .group(let segment):
            let steps: [StateInputs.Part] = segment.processing.steps.map { step in
                let text: String =
                    switch step {
                    case .function(let kind, _): "\(kind)"
                    case .enrich(let enrichment): enrichment.text
                    case .side: "side"
                    }
                return .init(text, step.function?.closure(named: "r"))
            }
            let aggregates = segment.processing.aggregates.flatMap { aggregate -> [StateInputs.Part] in
                let plain = WindowAggregate(aggregate.function, column: nil, skipsNil: false, range: aggregate.range)
                let functions: [Closure?] =
                    [aggregate.input?.closure(named: "r")] + (plain.accumulator?.functions ?? [])
                return functions.map { StateInputs.Part("\(aggregate.name) \(plain.name)", $0) }
            }
            return steps + segment.processing.group.parts("key") + aggregates
        case .sort(let order): return order.map(\.part)
        case .top(let top):
            return [.init("top \(top.count)")] + top.order.map(\.part) + (top.per?.group.parts("per") ?? [])
        case .limit(let count): return [.init("limit \(count)")]
        case .distinct(let key): return [.init("distinct")] + (key?.group.parts("key") ?? [])
        case .columns(let columns): return columns.map { .init("\($0.name) \($0.type.lowercased())") }
        case .python(let call): return call.parts
        }
    }
}

extension DataflowDefinition.PythonCall {
    var parts: [StateInputs.Part] {
        let text: String = [self.target, self.field, self.returns, self.files].map { $0 ?? "" }.joined(separator: " ")
        return [.init(text)] + (self.arguments?.group.parts("on") ?? [])
    }
}

extension DataflowDefinition.SortKey {
    fileprivate var part: StateInputs.Part {
        .init(self.isDescending ? "descending" : "ascending", self.function.closure(named: "r"))
    }
}

extension RecordGroup {
    fileprivate func parts(_ role: String) -> [StateInputs.Part] {
        self.keys.enumerated().map { .init("\(role) \($0)", $1.function.closure(named: "r")) }
    }
}
