package import FluentSyntax

/// A sequence of processor steps, with a function for finding the step that drops a record.
struct StepTrace: Sendable {
    let steps: [StepProbe.Step]

    /// A function that returns the number of steps that a record passes, or nil if no step can drop a record.
    ///
    /// See ``RecordMapping/trace``.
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

/// The checks that the engine runs on a sample of a map function's input, so that `weir why` can explain missing
/// output.
package struct StepProbe: Sendable {
    package struct Step: Sendable {
        package let name: String
        package let range: SourceRange

        /// Whether the step can drop a record.
        package let drops: Bool
    }

    /// The maximum number of fields to check, chosen so that a bit set of the fields fits in one machine word.
    package static let fieldLimit = 64

    /// The fields that the map reads without a default.
    package private(set) var fields: [ProjectedField]

    /// How the map and the `:time` function use the fields.
    package let uses: FieldUses

    /// The names of the fields from which the event time is computed, which are the first of ``fields``.
    package let timeFields: [String]

    /// The `:time` function as a parameter name and a body, or nil if there is none.
    package let time: (parameter: String, body: String)?
    package let timeRange: SourceRange?

    /// The names of the ``fields`` that are read only after a union, so that any of its inputs may supply them.
    package private(set) var sharedFields: Set<String> = []

    /// The names of the fields that the steps before a union set.
    package private(set) var computedFields: Set<String> = []

    /// The steps of a processor, or the `:map` of a streaming job.
    package let steps: [Step]

    /// A function that returns the number of steps that a record passes.
    ///
    /// It is nil if at most one step can drop records, or if running the steps again would repeat a side effect.
    package let trace: Closure?

    init(_ map: WholeMap, time: Closure?, trace: StepTrace?, parameters: [String: String]?) {
        let inlined = time.map {
            Inliner.inlined($0, role: "time", in: Inliner.Context(parameters: parameters)).closure
        }
        let times = inlined.map { WholeMap($0).expectedFields } ?? []
        let others = map.expectedFields.filter { field in !times.contains { $0.name == field.name } }
        self.fields = Array((times + others).prefix(Self.fieldLimit))
        self.timeFields = times.prefix(Self.fieldLimit).map(\.name)
        self.uses = FieldUses(inlined.map { [WholeMap($0), map] } ?? [map])
        self.time = time?.printedParts
        self.timeRange = time?.lambda.range
        self.steps = trace?.steps ?? [Step(name: ":map", range: map.closure.lambda.range, drops: true)]
        guard let function = trace?.function, self.steps.count(where: \.drops) > 1,
            !function.uses({ !$0.effects.isDisjoint(with: [.writes, .emits]) }, [])
        else {
            self.trace = nil
            return
        }
        self.trace = Inliner.inlined(function, role: "map", in: Inliner.Context(parameters: parameters)).closure
    }

    /// The indices of the ``fields`` for whose absence the program has no fallback.
    package var requiredFields: [Int] {
        self.fields.indices.filter { index in
            let name = self.fields[index].name
            return !self.uses.guarded.contains(name) && self.uses.alternatives[name, default: []].isEmpty
                && !self.sharedFields.contains(name)
        }
    }

    /// Adapts the probe to an input of a union, where `own` is the function of the steps that precede the union.
    mutating func joinUnion(after own: WholeMap) {
        let known = Set(self.fields.map(\.name)).union(self.uses.guarded)
        let inherited = self.uses.reads.filter { !known.contains($0.name) }
        self.fields = Array((self.fields + inherited).prefix(Self.fieldLimit))
        let before = FieldUses([own])
        self.sharedFields = Set(self.fields.map(\.name)).subtracting(before.reads.map(\.name) + self.timeFields)
        self.computedFields = before.written
    }
}
