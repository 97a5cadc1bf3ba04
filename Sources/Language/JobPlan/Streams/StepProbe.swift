package import FluentSyntax

/// Consecutive steps of a processor, in the form that tells which of them drops a record.
struct StepTrace: Sendable {
    let steps: [StepProbe.Step]

    /// As ``RecordMapping/trace``; nil if no step can drop a record.
    let function: Closure?

    init(_ steps: ArraySlice<ProcessingStep>, range: SourceRange) {
        self.steps = steps.map { step in
            switch step {
            case .function(.filter, let function): StepProbe.Step(name: "filter", range: function.range, drops: true)
            case .function(.flatMap, let function): StepProbe.Step(name: "flat-map", range: function.range, drops: true)
            case .function(.map, let function): StepProbe.Step(name: "map", range: function.range, drops: false)
            case .enrich(let step): StepProbe.Step(name: "enrich", range: step.range, drops: step.dropsMissing)
            case .side(_, _, let range): StepProbe.Step(name: "side", range: range, drops: false)
            }
        }
        let mapping = RecordMapping(steps: steps, group: .none, sides: nil, columns: nil, range: range)
        self.function = self.steps.contains(where: \.drops) ? mapping.trace : nil
    }
}

/// What the engine checks on a sample of the records of a map, so that `weir why` can explain missing output.
package struct StepProbe: Sendable {
    package struct Step: Sendable {
        package let name: String
        package let range: SourceRange

        /// Whether it can drop a record.
        package let drops: Bool
    }

    /// The most fields that are checked, because a set of them is one word.
    package static let fieldLimit = 64

    /// The fields that the map reads without a default.
    package let fields: [ProjectedField]

    /// The steps of a processor, or the `:map` of a streaming job.
    package let steps: [Step]

    /// Returns the number of steps that a record passes; nil if one step at most can drop records, or if calling the
    /// steps a second time would repeat an effect.
    package let trace: Closure?

    init(_ map: WholeMap, trace: StepTrace?, parameters: [String: String]?) {
        self.fields = Array(map.expectedFields.prefix(Self.fieldLimit))
        self.steps = trace?.steps ?? [Step(name: ":map", range: map.closure.lambda.range, drops: true)]
        guard let function = trace?.function, self.steps.count(where: \.drops) > 1,
            !function.uses({ !$0.effects.isDisjoint(with: [.writes, .emits]) }, [])
        else {
            self.trace = nil
            return
        }
        self.trace = Inliner.inlined(function, role: "map", in: Inliner.Context(parameters: parameters)).closure
    }
}
