import CoreTypes

/// The intermediate state while one `define-dataflow` form is being lowered.
struct DataflowDraft {
    /// A named source or flow that the dataflow has declared.
    struct Name {
        let text: String
        let range: SourceRange
        let isTable: Bool
        var isUsed = false
    }

    var form = DataflowForm()
    var options: [JobForm.Option] = []
    var names: [Name] = []

    /// All names that the form defines, including those in clauses that have not been lowered yet.
    var allNames: Set<String> = []
    private var partCount = 0

    /// Adds the options of one clause to the job.
    mutating func addPart(_ options: [JobForm.Option], at range: SourceRange) -> DataflowForm.Part {
        let part = DataflowForm.Part(number: self.partCount, range: range)
        self.partCount += 1
        self.options += options.map { JobForm.Option(name: part.option($0.name), value: $0.value) }
        return part
    }

    func value(_ name: String, of part: DataflowForm.Part) -> Expression? {
        self.options.first { $0.name == part.option(name) }?.value
    }

    /// Returns whether a flow depends on event time, which makes the dataflow a stream.
    func needsTime(_ flow: DataflowForm.Flow) -> Bool {
        if case .join(_, _, _, _, let part) = flow.head, self.value("to", of: part) != nil { return true }
        return flow.steps.contains { step in
            switch step {
            case .records(let form, _): form.hasWindow || form.stages.contains { $0.kind != .keyBy }
            case .columns(let names, let part):
                names.indices.contains {
                    self.value(DataflowForm.typeOption($0), of: part)?.constant?.optionText
                        == DataflowForm.eventTimeType
                }
            default: false
            }
        }
    }
}

extension Lowering {
    private static let sourceUsage = "(source NAME SOURCE [:time :field]…)"
    private static let flowUsage = "(flow NAME INPUT STEP…)"
    private static let sinkUsage = "(sink NAME SINK)"

    /// Lowers `(define-dataflow name option… (source …)… (flow …)… (sink …)…)`.
    mutating func lowerDataflow(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        guard items.count >= 2, items[1].symbol != nil else {
            return self.malformed(.dataflow, "define-dataflow needs a name before its clauses", at: items[0].range)
        }
        guard let name = self.definedName(items[1]) else { return Expression(.constant(.nil), range: range) }
        let parts = ProcessorParts(items[2...])
        guard parts.clauses.count <= DataflowForm.clauseLimit else {
            let message = "a dataflow can have at most \(DataflowForm.clauseLimit) sources, flows and sinks"
            return self.fail("form-limit", message, help: "split it into several jobs", at: items[1].range)
        }
        var draft = DataflowDraft()
        for clause in parts.clauses where clause.headSymbol != "sink" {
            if let name = clause.elements?.dropFirst().first?.symbol { draft.allNames.insert(name) }
        }
        for clause in parts.clauses { self.lowerDataflowClause(clause, &draft) }
        draft.form.isStream =
            draft.form.flows.contains(where: draft.needsTime)
            || draft.form.sources.contains { draft.value("source", of: $0.part).map { self.isEndless($0) } ?? false }
        self.checkEndpoints(draft)
        let kind: JobForm.Kind = draft.form.isStream ? .streamProcessor : .mapReduce
        let names = JobForm.Kind.dataflow.optionNames
        draft.options += self.lowerPartOptions(parts.options[...], of: "define-dataflow", among: names, as: kind)
        if !self.diagnostics.hasError(in: range) { self.checkUse(draft, name: items[1]) }
        let form = JobForm(kind: .dataflow, name: name, options: draft.options, dataflow: draft.form)
        return Expression(.defineJob(form), range: range)
    }

    private mutating func lowerDataflowClause(_ clause: SyntaxNode, _ draft: inout DataflowDraft) {
        let usages = ["source": Self.sourceUsage, "flow": Self.flowUsage, "sink": Self.sinkUsage]
        guard let head = clause.headSymbol, let usage = usages[head] else {
            let nearest = clause.headSymbol.flatMap { NearestName.find($0, among: usages.keys) }
            return self.diagnostics.error(
                "malformed-form",
                "a dataflow has no clause \(clause.headSymbol ?? clause.description)",
                help: (nearest.map { "did you mean \($0)? " } ?? "")
                    + "its clauses are \(Self.sourceUsage), \(Self.flowUsage) and \(Self.sinkUsage)",
                at: clause.range
            )
        }
        let items = clause.elements ?? []
        guard items.count >= 3, let name = items[1].symbol, items[2].keywordName == nil,
            head != "sink" || items.count == 3
        else {
            let second = head == "flow" ? "an input" : "a connector"
            let message = "\(head) takes a name and \(second)"
            self.diagnostics.error("malformed-form", message, help: "write \(usage)", at: clause.range)
            if head != "sink", items.count >= 2 { self.declare(items[1], isTable: true, &draft) }
            return
        }
        switch head {
        case "source":
            var options = [JobForm.Option(name: "source", value: self.lower(items[2]))]
            options += self.lowerPartOptions(items[3...], of: "source", among: DataflowForm.sourceOptionNames)
            draft.form.sources.append(.init(name: name, part: draft.addPart(options, at: clause.range)))
            self.declare(items[1], isTable: false, &draft)
        case "sink":
            _ = self.flowName(items[1], &draft)
            let options = [JobForm.Option(name: "sink", value: self.lower(items[2]))]
            draft.form.sinks.append(.init(name: name, part: draft.addPart(options, at: clause.range)))
        default:
            let input = self.lowerHead(items[2], &draft)
            let steps = self.lowerFlowSteps(items[3...], &draft)
            if let input { draft.form.flows.append(.init(name: name, head: input, steps: steps, range: clause.range)) }
            self.declare(items[1], isTable: items.last?.headSymbol == "columns", &draft)
        }
    }

    /// Lowers and checks the options that dataflows share with the other job forms.
    mutating func lowerPartOptions(
        _ items: ArraySlice<SyntaxNode>,
        of form: String,
        among names: [String],
        as kind: JobForm.Kind = .streamProcessor
    ) -> [JobForm.Option] {
        self.optionPairs(items, of: form).compactMap { option in
            guard names.contains(option.name) else {
                var help: String?
                if DataflowForm.sourceOptionNames.contains(option.name) { help = "set it in a (source …) clause" }
                if DataflowForm.windowOptionNames.contains(option.name) { help = "set it in a (window …) step" }
                self.reportUnknownOption(option, of: form, among: names, help: help)
                return nil
            }
            let value = self.lowerJobOption(option)
            self.checkJobOption(option, value, of: kind)
            return JobForm.Option(name: option.name, value: value)
        }
    }

    // MARK: Sources and sinks

    private func isEndless(_ source: Expression, followsNames: Bool = true) -> Bool {
        let value = followsNames ? self.connectorCalls.definition(of: source) : source
        guard case .connector(let name, let arguments, let options) = value.kind else { return false }
        if name == ConnectorName.union.rawValue {
            let isDirect = value.range == source.range
            return (arguments + options.map(\.value)).contains {
                self.isEndless($0, followsNames: followsNames && isDirect)
            }
        }
        if options.contains(where: { $0.name == "until" }) { return false }
        let follows = options.contains { $0.name == "follow" && $0.value.constant == .boolean(true) }
        return follows || self.traits(ofConnector: name).contains(.unbounded)
    }

    /// Checks the source and sink connectors, whose roles depend on whether the dataflow is a stream or a batch job.
    private mutating func checkEndpoints(_ draft: DataflowDraft) {
        let isStream = draft.form.isStream
        let joins = draft.form.flows.contains { flow in
            switch flow.head {
            case .join, .sql: true
            case .name, .union: false
            }
        }
        let uses: [TimeUse] = draft.form.flows.flatMap(\.steps).map { step in
            guard case .records(let form, let part) = step else { return .required }
            return TimeUse(form) { draft.value($0, of: part) }
        }
        let use: TimeUse = joins ? .required : uses.max() ?? .unused
        for source in draft.form.sources {
            guard let value = draft.value("source", of: source.part) else { continue }
            // A file source without an event time is treated as a lookup table and read in batch mode.
            let isLookup =
                joins && draft.value("time", of: source.part) == nil && !self.isEndless(value)
                && self.connectorCalls.parts(of: value).map { self.traits(ofConnector: $0.name).contains(.lookup) } == [
                    true
                ]
            let isStream = isStream && !isLookup
            let isRight: (ConnectorName) -> Bool = isStream ? \.isSource : \.isBatchSource
            let role = "the source \(source.name)"
            self.checkConnector(value, isAllowed: isRight, role: role, as: isStream ? .streamSource : .batchSource)
            if isStream, draft.value("time", of: source.part) == nil {
                self.connectorCalls.noteUntimed(value, use: use)
            }
        }
        for sink in draft.form.sinks {
            guard let value = draft.value("sink", of: sink.part) else { continue }
            let role = "the sink of \(sink.name)"
            self.checkConnector(value, isAllowed: \.isSink, role: role, as: isStream ? .streamSink : .batchSink)
        }
    }

    // MARK: Names

    private mutating func declare(_ node: SyntaxNode, isTable: Bool, _ draft: inout DataflowDraft) {
        guard let name = node.symbol else { return }
        if let first = draft.names.first(where: { $0.text == name }) {
            return self.diagnostics.error(
                "duplicate-name",
                "this dataflow already has a source or flow named \(name)",
                help: "the first one is at \(self.place(first.range)); choose another name",
                at: node.range
            )
        }
        draft.names.append(DataflowDraft.Name(text: name, range: node.range, isTable: isTable))
    }

    /// Resolves a reference to an earlier source or flow, or reports an error and returns nil.
    mutating func flowName(_ node: SyntaxNode, _ draft: inout DataflowDraft) -> String? {
        guard let name = node.symbol else {
            let message = "expected the name of a source or flow, found \(node.description)"
            let help = "give it a name with \(Self.sourceUsage) or \(Self.flowUsage), and use that name"
            self.diagnostics.error("malformed-form", message, help: help, at: node.range)
            return nil
        }
        if let index = draft.names.firstIndex(where: { $0.text == name }) {
            draft.names[index].isUsed = true
            return name
        }
        guard !draft.allNames.contains(name) else {
            let help = "a clause can read only the sources and flows above it; move the definition up"
            self.diagnostics.error("unknown-name", "\(name) is used before it is defined", help: help, at: node.range)
            return nil
        }
        let known = draft.names.map(\.text)
        self.diagnostics.error(
            "unknown-name",
            "this dataflow has no source or flow named \(name)",
            help: (NearestName.find(name, among: known).map { "did you mean \($0)? " } ?? "")
                + (known.isEmpty
                    ? "write \(Self.sourceUsage)" : "the names defined so far are \(known.joined(separator: " "))"),
            at: node.range
        )
        return nil
    }

    private mutating func checkUse(_ draft: DataflowDraft, name: SyntaxNode) {
        guard !draft.form.sinks.isEmpty else {
            return self.diagnostics.error(
                "missing-option",
                "the dataflow \(name.description) has no sink",
                help: "add (sink \(draft.names.last?.text ?? "NAME") (stdout))",
                at: name.range
            )
        }
        for unused in draft.names where !unused.isUsed {
            self.diagnostics.error(
                "unused-binding",
                "no flow or sink reads \(unused.text)",
                help: "remove it, or add (sink \(unused.text) SINK); a query can read only a flow that ends in "
                    + "(columns …)",
                at: unused.range
            )
        }
    }
}
