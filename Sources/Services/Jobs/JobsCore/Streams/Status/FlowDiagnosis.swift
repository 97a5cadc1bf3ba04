internal import CoreTypes
package import FluentSyntax
package import JobPlan

/// The counts and the sample of the records on an edge, as the engine collects them.
package protocol SampledFlow {
    var received: Int64 { get }
    var passed: Int64 { get }
    var examined: Int64 { get }
    var seenFields: UInt64 { get }
    var exampleFields: String { get }
    var droppingSteps: UInt64 { get }
    var siblings: [Self] { get }

    init()

    /// Returns the end of a message that suggests the intended names, or an empty string if no example is similar.
    static func suggestion(for missing: [String], examples: String) -> String
}

/// A diagnosis of why records do not reach a stream's output, based on the counters of its operators.
package struct FlowDiagnosis<Flow: SampledFlow> {
    package typealias Findings = (takenCount: Int64, steps: Flow)

    private let graph: StreamGraph
    private let source: SourceFile

    /// Returns the fields that an external source declares.
    private let expectedFields: (_ source: Int) -> [String]

    /// The counters and samples collected for the source, followed by those for each stage.
    private let findings: [Findings]
    private let rejectedCount: Int64

    /// Whether all sources end, so that an input without records is empty rather than quiet.
    private let isBounded: Bool

    package init(
        graph: StreamGraph,
        source: SourceFile,
        expectedFields: @escaping (_ source: Int) -> [String],
        findings: [Findings],
        rejectedCount: Int64,
        isBounded: Bool
    ) {
        (self.graph, self.source, self.expectedFields) = (graph, source, expectedFields)
        (self.findings, self.rejectedCount, self.isBounded) = (findings, rejectedCount, isBounded)
    }

    private typealias Input = (edge: StreamGraph.Edge, flow: Flow)

    private enum Absence {
        case harmless
        /// Another input of the union may have the field, but is not sampled for it.
        case uncertain
        /// The field is optional, but the records have a similar one that the program does not read.
        case misspelt
        case fault
    }

    /// The maximum number of fields that a message names.
    private static var fieldLimit: Int { 5 }

    /// Returns the probe on the first edge of the operator with an index in ``findings``.
    private func probe(ofOperator index: Int) -> StepProbe? {
        self.graph.outputs(of: index == 0 ? .source(0) : .stage(index - 1)).first.flatMap { self.graph.edges[$0].probe }
    }

    /// A description of the first operator that has received records but emitted none since the stream started.
    package var droppingOperator: String? {
        if self.rejectedCount > 0, self.graph.sources.count == 1, let first = self.findings.first?.steps,
            first.passed == 0,
            self.rejectedCount >= first.received
        {
            let option = self.graph.sources[0].isExternal ? "on_error" : ":on-error"
            return "all records have failed, and \(option) has skipped \(Self.records(self.rejectedCount))"
        }
        for (index, found) in self.findings.prefix(self.graph.stages.count + 1).enumerated() {
            if index > 0, found.takenCount > 0, found.steps.received == 0 {
                let stage = self.graph.stages[index - 1]
                guard let name = Self.name(of: stage.keyed?.operation) else { continue }
                return "the \(name) on line \(self.line(stage.range)) has received \(Self.records(found.takenCount)) "
                    + "and emitted nothing so far"
            }
            if found.steps.received > 0, found.steps.passed == 0, let probe = self.probe(ofOperator: index) {
                return self.text(of: probe, dropping: found.steps)
            }
        }
        return nil
    }

    private func text(of probe: StepProbe, dropping flow: Flow) -> String? {
        let all = flow.received == 1 ? "the only record" : "all \(Self.records(flow.received))"
        let traced = probe.steps.indices.filter { flow.droppingSteps & 1 << $0 != 0 }.map { probe.steps[$0] }
        let suspects = (traced.isEmpty ? probe.steps.filter(\.drops) : traced).map {
            "the \($0.name) on line \(self.line($0.range))"
        }
        guard let last = suspects.last else { return nil }
        if suspects.count == 1 { return "\(last) dropped \(all)" }
        if traced.isEmpty { return "\(suspects.joined(separator: " and ")) together dropped \(all)" }
        return "\(Self.records(flow.received)) arrived, but none passed through: \(last) dropped each sampled record "
            + "that reached it"
    }

    /// A warning about the fields that the program reads but that are missing from every sampled record.
    package var missingFields: HealthWarning? {
        let hasSample: Bool = self.findings.contains { found in
            found.steps.examined > 0 || found.steps.siblings.contains { $0.examined > 0 }
        }
        guard hasSample else { return nil }
        var inputs = self.graph.edges.map { Input($0, Flow()) }
        var sampled: [Int] = []
        for (index, found) in self.findings.enumerated() {
            for (edge, flow) in zip(self.edges(ofOperator: index), [found.steps] + found.steps.siblings) {
                inputs[edge].flow = flow
                if flow.examined > 0 { sampled.append(edge) }
            }
        }
        let found = sampled.compactMap { self.missingFields(on: inputs[$0].edge, inputs[$0].flow, among: inputs) }
        let severities: [HealthWarning.Severity] = [.problem, .warning, .note]
        let worst = severities.first { severity in found.contains { $0.severity == severity } }
        return worst.map { HealthWarning(.mismatch, $0, found.map(\.text).joined(separator: "; ")) }
    }

    /// Returns an operator's outgoing edges in the order of their flows, in which a stage's external edges come first.
    private func edges(ofOperator index: Int) -> [Int] {
        guard index > 0 else { return self.graph.sources.indices.flatMap { self.graph.outputs(of: .source($0)) } }
        let edges = self.graph.outputs(of: .stage(index - 1))
        return edges.filter { self.graph.edges[$0].isExternal } + edges.filter { !self.graph.edges[$0].isExternal }
    }

    /// Rates the absence of a field from the sampled records of an edge.
    private func absence(of name: String, on edge: StreamGraph.Edge, _ flow: Flow, among inputs: [Input]) -> Absence {
        guard let probe = edge.probe else { return .fault }
        let uses = probe.uses
        let hasAlternative = uses.alternatives[name, default: []].contains { Self.hasSeen($0, probe, flow) == true }
        // A filter that drops every record may test a misspelt field, even if it allows for nil.
        let isSuspect = flow.passed == 0 && uses.filtered.contains(name)
        if hasAlternative || (uses.guarded.contains(name) && !isSuspect) {
            let unread = flow.exampleFields.split(separator: ", ").filter { example in
                !probe.fields.contains { $0.name == example }
            }
            return Flow.suggestion(for: [name], examples: unread.joined(separator: ", ")).isEmpty
                ? .harmless : .misspelt
        }
        guard probe.sharedFields.contains(name), flow.passed == 0 || !uses.keys.contains(name) else { return .fault }
        var result = Absence.fault
        for (other, sample) in inputs where other.union == edge.union {
            guard sample.received > 0 else {
                if self.isBounded { continue }
                return .harmless
            }
            let isSeen = Self.hasSeen(name, other.probe, sample)
            let isComputed = other.probe?.computedFields.contains(name) == true
            if isSeen ?? isComputed { return .harmless }
            if isSeen == nil { result = .uncertain }
        }
        return result
    }

    /// Returns whether a sampled record has a field, or nil if the sample cannot tell.
    private static func hasSeen(_ name: String, _ probe: StepProbe?, _ flow: Flow) -> Bool? {
        guard let index = probe?.fields.firstIndex(where: { $0.name == name }) else { return nil }
        if flow.seenFields & 1 << index != 0 { return true }
        return flow.examined > 0 ? false : nil
    }

    private func missingFields(on edge: StreamGraph.Edge, _ flow: Flow, among inputs: [Input]) -> HealthWarning? {
        var fields = edge.probe?.fields.map(\.name) ?? []
        var records = flow.examined < flow.received ? " in a sample of \(Quantity.exact(flow.examined))" : ""
        var introduction = "the first record has"
        if edge.isExternal, case .source(let source) = edge.producer {
            fields = self.expectedFields(source)
            (records, introduction) = (" of \(self.graph.sources[source].name)", "the undeclared fields include")
        }
        let unseen = fields.indices.prefix(StepProbe.fieldLimit).filter { flow.seenFields & 1 << $0 == 0 }
        let rated = Dictionary(grouping: unseen) { self.absence(of: fields[$0], on: edge, flow, among: inputs) }
        let reported: [Int] = rated[.fault] ?? rated[.misspelt] ?? rated[.uncertain] ?? []
        let missing = reported.prefix(Self.fieldLimit)
        guard !missing.isEmpty else { return nil }
        let names = missing.map { index in
            fields[index] + (edge.probe.map { " (line \(self.line($0.fields[index].range)))" } ?? "")
        }
        let example = flow.exampleFields.isEmpty ? "" : "; \(introduction) \(flow.exampleFields)"
        let absent = missing.map { fields[$0] }
        guard rated[.fault] != nil || rated[.misspelt] != nil else {
            let list = names.joined(separator: " or ")
            let doubt = "one input of a union lacks the field \(list), and another cannot be checked for it"
            return HealthWarning(.mismatch, .note, doubt + example)
        }
        let text =
            "no record\(records) has the field \(names.joined(separator: " or "))\(example)"
            + Flow.suggestion(for: absent, examples: flow.exampleFields)
        if !edge.isExternal, rated[.fault] != nil, Self.mayBeOptional(absent, on: edge, flow) {
            return HealthWarning(.mismatch, .note, text + "; if it is optional, give it a default")
        }
        let severity = edge.isExternal ? Self.severity(ofAbsent: absent, undeclared: flow.exampleFields) : .problem
        return HealthWarning(.mismatch, rated[.fault] == nil ? .note : severity, text)
    }

    /// Returns whether nothing suggests a mistake: records pass, and the fields are no keys and resemble no others.
    private static func mayBeOptional(_ absent: [String], on edge: StreamGraph.Edge, _ flow: Flow) -> Bool {
        flow.passed > 0 && edge.probe?.uses.keys.isDisjoint(with: absent) == true
            && Flow.suggestion(for: absent, examples: flow.exampleFields).isEmpty
    }

    /// Rates absent SQL columns, which are merely optional unless the records have them under other names.
    private static func severity(ofAbsent columns: [String], undeclared: String) -> HealthWarning.Severity {
        guard !undeclared.isEmpty else { return .note }
        let names = undeclared.lowercased().split(separator: ", ").map { String($0) }
        let isAbbreviated = columns.contains { column in names.contains { $0.hasPrefix(column.lowercased()) } }
        return isAbbreviated || !Flow.suggestion(for: columns, examples: undeclared).isEmpty
            ? .problem : .warning
    }

    private static func name(of operation: StreamStage.Operation?) -> String? {
        switch operation {
        case .pass, nil: nil
        case .deduplicate: "deduplicate"
        case .process: "process"
        case .pattern: "pattern"
        case .join: "join"
        }
    }

    private func line(_ range: SourceRange) -> Int { self.source.location(of: range.start).line }

    private static func records(_ count: Int64) -> String { "\(Quantity.exact(count)) record\(count == 1 ? "" : "s")" }
}
