import FluentSyntax

/// A function that takes a record, as used by `:time` and the clauses of a processor.
struct RecordFunction {
    enum Kind: Hashable {
        /// An accessor for the named field.
        case field(String)
        /// A closure with one parameter.
        case closure(Closure)
    }

    let kind: Kind

    /// The source range of the function.
    let range: SourceRange

    init(_ kind: Kind, range: SourceRange) {
        self.kind = kind
        self.range = range
    }

    /// Returns the function as a closure.
    func closure(named name: String) -> Closure {
        guard case .field(let field) = self.kind else {
            guard case .closure(let closure) = self.kind else {
                preconditionFailure("a record function must be a field or a closure")
            }
            return closure
        }
        let record = Variable(id: 0, name: name)
        let body = Expression.field(field, of: Expression(.variable(record), range: self.range), at: self.range)
        let lambda = Lambda(name: "", parameters: [record], body: body, captured: [], range: self.range)
        return Closure(lambda: lambda, captured: [], globals: [:])
    }
}

/// The keys that records are grouped by.
struct RecordGroup {
    /// The key functions with their output field names.
    ///
    /// If there are none, all records form one group.
    let keys: [(name: String, function: RecordFunction)]

    /// Whether the group key is a list, even if it has only one element.
    let isList: Bool

    static let none = RecordGroup(keys: [], isList: false)
}

/// The evaluated clauses of a `define-stream-processor`.
struct StreamProcessing {
    struct Aggregate {
        let name: String
        let function: WindowAggregate.Function
        /// The aggregate's input, or nil if it only counts records.
        let input: RecordFunction?
        let range: SourceRange

        /// The column that is shuffled for this aggregate.
        ///
        /// A function passed to `count` is a predicate, and the column is nil for the records that it rejects.
        fileprivate var column: RecordFunction? {
            guard self.function == .count, let input = self.input, case .closure(let closure) = input.kind else {
                return self.input
            }
            let body = closure.lambda.body
            let (yes, no) = (Constant.boolean(true), Constant.nil)
            let holds = Expression(
                .if(condition: body, then: .constant(yes, at: body.range), else: .constant(no, at: body.range)),
                range: body.range
            )
            // Closures are identified by source range, so a different range distinguishes this one from the `F` in
            // `(sum F)`.
            let lambda = Lambda(
                name: closure.lambda.name,
                parameters: closure.lambda.parameters,
                body: holds,
                captured: closure.lambda.captured,
                range: self.range
            )
            return RecordFunction(.closure(closure.with(lambda: lambda)), range: input.range)
        }
    }

    /// A keyed stage and its position among the processor's steps.
    struct Stage {
        let operation: StreamStage.Operation
        /// The number of steps that precede the stage.
        let stepCount: Int
        let group: RecordGroup
        /// The two sides of the join, or nil if the stage is not a join.
        let sides: JoinSides?
        let operatorID: String?
        let range: SourceRange
        var nilKeys = NilKeyPolicy.match
    }

    let steps: [ProcessingStep]
    let stages: [Stage]

    /// The grouping key of the window.
    let group: RecordGroup

    /// The aggregates, or an empty array if there is no window.
    let aggregates: [Aggregate]

    /// The output fields that hold `(pane)`, with their positions in the `aggregate` clause.
    var paneFields: [(name: String, position: Int)] = []
    let range: SourceRange

    /// The distinct inputs of the aggregates.
    var columns: [RecordFunction] {
        var columns: [RecordFunction] = []
        for input in self.aggregates.compactMap(\.column) where !columns.contains(where: { $0.kind == input.kind }) {
            columns.append(input)
        }
        return columns
    }

    /// The functions that implement the processor, with one map function before each stage and one after the last.
    ///
    /// With a window, the last map emits the group key and the columns, and the reduce emits the group key and the
    /// output record. Without a window, the last map emits the record with a nil key.
    var functions: StreamFunctions {
        let stages = self.stages.isEmpty && self.aggregates.isEmpty ? [self.passing] : self.stages
        let starts = [0] + stages.map(\.stepCount)
        let ends = stages.map(\.stepCount) + [self.steps.count]
        var maps = zip(zip(starts, ends), stages).map { bounds, stage in
            let steps = self.steps[bounds.0..<bounds.1]
            let mapping = RecordMapping(
                steps: steps,
                group: stage.group,
                sides: stage.sides,
                columns: nil,
                range: self.range
            )
            return (mapping.map, 1)
        }
        let columns = self.aggregates.isEmpty ? nil : self.columns
        let last = self.steps[(starts.last ?? 0)...]
        let mapping = RecordMapping(steps: last, group: self.group, sides: nil, columns: columns, range: self.range)
        maps.append((mapping.map, columns?.count ?? 1))
        return StreamFunctions(
            map: maps[0].0,
            columnCount: maps[0].1,
            combiner: nil,
            stages: zip(stages, maps.dropFirst()).map { stage, map in stage.planned(before: map) },
            reduce: columns.map { .aggregates(self.windowAggregates(over: $0), result: self.result) },
            grouping: self.group.text,
            stateInputs: self.stateInputs,
            traces: zip(starts, ends).map { StepTrace(self.steps[$0..<$1], range: self.range) }
        )
    }

    /// The pass-through stage that precedes the sink if there is no other stage and no window.
    private var passing: Stage {
        Stage(
            operation: .pass,
            stepCount: self.steps.count,
            group: .none,
            sides: nil,
            operatorID: nil,
            range: self.range
        )
    }

    func windowAggregates(over columns: [RecordFunction]) -> [WindowAggregate] {
        self.aggregates.map { aggregate in
            var placed = WindowAggregate(
                aggregate.function,
                column: aggregate.column.flatMap { input in columns.firstIndex { $0.kind == input.kind } },
                input: aggregate.input?.text,
                skipsNil: aggregate.input != nil,
                range: aggregate.range
            )
            placed.captures = aggregate.input.flatMap { StateFingerprints.captures(of: $0.asClosure) }
            placed.field = aggregate.name
            return placed
        }
    }

    /// The function that emits the group key and an output record containing the key fields, aggregates and window
    /// bounds.
    var result: Closure {
        let key = Variable(id: 0, name: "group")
        let results = self.aggregates.enumerated().map { Variable(id: $0 + 1, name: $1.name) }
        let group = Expression(.variable(key), range: self.range)
        var entries: [MapEntry] = []
        for (index, field) in self.group.keys.enumerated() {
            let position = Expression(.constant(.integer(Int64(index))), range: field.function.range)
            let element = Expression(.builtin(.nth, arguments: [group, position]), range: field.function.range)
            entries.append(.named(field.name, self.group.isList ? element : group))
        }
        for (aggregate, variable) in zip(self.aggregates, results) {
            entries.append(.named(aggregate.name, Expression(.variable(variable), range: aggregate.range)))
        }
        for field in self.paneFields {
            let pane = Expression(.builtin(.pane, arguments: []), range: self.range)
            entries.insert(.named(field.name, pane), at: self.group.keys.count + field.position)
        }
        for (name, builtin) in zip(ProcessorForm.windowFields, [Builtin.windowStart, .windowEnd]) {
            entries.append(.named(name, Expression(.builtin(builtin, arguments: []), range: self.range)))
        }
        let record = Expression(.map(entries), range: self.range)
        let body = Expression(.builtin(.emit, arguments: [group, record]), range: self.range)
        let lambda = Lambda(name: "", parameters: [key] + results, body: body, captured: [], range: self.range)
        return Closure(lambda: lambda, captured: [], globals: [:])
    }
}

extension StreamProcessing.Stage {
    /// Returns the planned stage, whose output is passed to `map`.
    fileprivate func planned(before map: (Closure, Int)) -> StreamStage {
        StreamStage(
            self.operation,
            isKeyed: !self.group.keys.isEmpty || self.group.isList,
            operatorID: self.operatorID,
            shape: self.shape,
            map: map,
            range: self.range,
            nilKeys: self.nilKeys
        )
    }

    var shape: String {
        let key = self.group.text
        switch self.operation {
        case .pass: return "pass by \(key)"
        case .deduplicate: return "deduplicate by \(key)"
        case .process: return "process by \(key)"
        case .pattern(let pattern): return "pattern by \(key), \(pattern.outline)"
        case .join(let join):
            guard let sides = self.sides else { preconditionFailure("a join must have sides") }
            let (from, to) = (TimeSpan.text(of: join.from), TimeSpan.text(of: join.to))
            return ":\(sides.left) by \(key) with :\(sides.right) by \(sides.rightGroup.text), "
                + "\(from) to \(to) later"
        }
    }
}

extension RecordGroup {
    /// A canonical description of the grouping key, which is the same for identically written keys.
    var text: String {
        let keys = self.keys.map { $0.function.text }.joined(separator: " ")
        return self.isList ? "[\(keys)]" : keys
    }
}

extension RecordFunction {
    /// A canonical description of the function, which is the same for identically written functions.
    var text: String {
        switch self.kind {
        case .field(let name): ":\(name)"
        case .closure(let closure): closure.canonicalText
        }
    }
}

extension Expression {
    static func constant(_ value: Constant, at range: SourceRange) -> Expression {
        Expression(.constant(value), range: range)
    }

    static func field(_ name: String, of record: Expression, at range: SourceRange) -> Expression {
        let field = Expression(.constant(.keyword(name)), range: range)
        return Expression(.builtin(.get, arguments: [record, field]), range: range)
    }

    /// Builds the expression that a map function emits: a single value as is, several values as a list, or nil for
    /// none.
    static func columns(_ values: [Expression], at range: SourceRange) -> Expression {
        switch values.count {
        case 0: Expression(.constant(.nil), range: range)
        case 1: values[0]
        default: Expression(.list(values), range: range)
        }
    }
}

extension MapEntry {
    static func named(_ name: String, _ value: Expression) -> MapEntry {
        MapEntry(Expression(.constant(.keyword(name)), range: value.range), value)
    }
}
