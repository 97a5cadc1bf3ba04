package import FluentSyntax

/// A record field, or a function of a record, that is an input to a dataflow's query operator.
package struct RecordValue: Sendable {
    let function: RecordFunction

    /// The name of the value in output records and plans.
    package let name: String

    package var range: SourceRange { self.function.range }

    /// Whether the value is a field, as opposed to the result of a function.
    package var isField: Bool { if case .field = self.function.kind { true } else { false } }

    package static func field(_ name: String, at range: SourceRange) -> RecordValue {
        RecordValue(function: RecordFunction(.field(name), range: range), name: name)
    }

    /// Returns a value that represents the whole record.
    package static func whole(at range: SourceRange) -> RecordValue {
        // Closures are identified by source range. An empty range cannot collide with a function of the program.
        let place = SourceRange(start: range.start, end: range.start)
        let record = Variable(id: 0, name: "record")
        let body = Expression(.variable(record), range: place)
        let lambda = Lambda(name: "", parameters: [record], body: body, captured: [], range: place)
        let closure = Closure(lambda: lambda, captured: [], globals: [:])
        return RecordValue(function: RecordFunction(.closure(closure), range: range), name: "record")
    }
}

/// A sequence of per-record steps in a batch dataflow, which is compiled into a single function.
package struct RecordChain: Sendable {
    var steps: [ProcessingStep] = []

    package init() {}

    package var count: Int { self.steps.count }

    /// A label for each step, for display in plans.
    package var labels: [String] {
        self.steps.map { step in
            switch step {
            case .function(.filter, _): "filter"
            case .function(.map, _): "map"
            case .function(.flatMap, _): "flat-map"
            case .enrich: "enrich"
            case .side: "side"
            }
        }
    }

    package mutating func append(_ other: RecordChain) { self.steps += other.steps }

    /// Returns a function that applies the steps to a record, and emits the given values for each resulting record.
    ///
    /// A single value is emitted directly, and multiple values are emitted as a list.
    package func function(
        emitting values: [RecordValue],
        parameters: [String: String],
        at range: SourceRange
    ) -> Closure {
        let columns = values.map(\.function)
        let mapping = RecordMapping(steps: self.steps[...], group: .none, sides: nil, columns: columns, range: range)
        let context = Inliner.Context(parameters: parameters, isValueUsed: false)
        return Inliner.inlined(mapping.map, role: "map", in: context).closure
    }
}

extension DataflowDefinition.Source {
    /// Returns the decode step for the given function's input, together with a variant of the function that takes the
    /// decoded fields.
    package func decoding(for function: Closure) -> (decode: DecodeStep, map: MapFunction) {
        let format = self.settings.format
        let map = MapPlan(function, format: format, kernelsEnabled: false).function
        return (DecodeStep(format: format.requiringFields(of: map.whole), fields: map.fields), map)
    }
}

extension DataflowDefinition.Segment {
    /// One element of the chain: either a step, or a side output together with its record filter.
    package struct Link: Sendable {
        package let chain: RecordChain
        package let side: SideOutput?
    }

    package struct Aggregate: Sendable {
        package let name: String
        package let function: WindowAggregate.Function
        package let input: RecordValue?
        package let range: SourceRange
    }

    package var links: [Link] {
        self.processing.steps.map { step in
            var chain = RecordChain()
            guard case .side(let name, let condition, _) = step else {
                chain.steps = [step]
                return Link(chain: chain, side: nil)
            }
            chain.steps = condition.map { [.function(.filter, $0)] } ?? []
            return Link(chain: chain, side: self.settings.sides.first { $0.name == name })
        }
    }

    package var keys: [RecordValue] { self.processing.group.values }

    package var aggregates: [Aggregate] {
        self.processing.aggregates.map { aggregate in
            let input = aggregate.input.map { RecordValue(function: $0, name: aggregate.name) }
            return Aggregate(name: aggregate.name, function: aggregate.function, input: input, range: aggregate.range)
        }
    }
}

extension RecordGroup {
    fileprivate var values: [RecordValue] { self.keys.map { RecordValue(function: $0.function, name: $0.name) } }
}

extension DataflowDefinition.Key {
    package var values: [RecordValue] { self.group.values }
}

extension DataflowDefinition.SortKey {
    package var value: RecordValue {
        guard case .field(let name) = self.function.kind else {
            return RecordValue(function: self.function, name: "key")
        }
        return RecordValue(function: self.function, name: name)
    }
}

extension DataflowDefinition.Join {
    package var leftKeys: [RecordValue] { self.leftKey.values }
    package var rightKeys: [RecordValue] { self.rightKey.values }

    /// Returns the function that combines a left and a right record, passing nil for a missing side.
    ///
    /// By default, the two records are merged, with the left record's fields taking precedence.
    package func combiner(parameters: [String: String]) -> Closure {
        guard let function = self.function else { return self.merging }
        return Inliner.inlined(function, role: "join", in: Inliner.Context(parameters: parameters)).closure
    }

    var merging: Closure {
        let range = self.range
        let sides = [Variable(id: 0, name: "left"), Variable(id: 1, name: "right")]
        let (left, right) = (
            Expression(.variable(sides[0]), range: range), Expression(.variable(sides[1]), range: range)
        )
        let merged = Expression(.builtin(.merge, arguments: [right, left]), range: range)
        let both = Expression(.and([left, right]), range: range)
        let body = Expression(
            .if(condition: both, then: merged, else: Expression(.or([left, right]), range: range)),
            range: range
        )
        let lambda = Lambda(name: "", parameters: sides, body: body, captured: [], range: range)
        return Closure(lambda: lambda, captured: [], globals: [:])
    }
}

extension DataflowDefinition {
    /// The connector calls for all sinks, including those of side outputs.
    package var sinkCalls: [ConnectorCall] {
        let sides = self.flows.flatMap(\.steps).flatMap { step -> [SideOutput] in
            if case .records(let segment) = step.operation { segment.settings.sides } else { [] }
        }
        return self.sinks.map(\.call) + sides.map(\.sink)
    }
}
