package import FluentSyntax

/// An evaluated `pattern` stage.
package struct StreamPattern: Sendable {
    /// A `step`, or a `without` if it has no name.
    ///
    /// The first clause is a step.
    package struct Clause: Sendable {
        package let name: String?
        /// The number of records that a step takes.
        package let counts: ClosedRange<Int>
        /// A function of the record, or of the record and the match so far.
        package var condition: Closure
    }

    package var clauses: [Clause]
    /// The maximum time between the first and the last record of a match, in milliseconds.
    package let within: Int64
    package let isConsecutive: Bool
    package let range: SourceRange

    /// The function that takes the value of each step, and returns a map with their names.
    package var result: Closure {
        let parameters: [Variable] = self.clauses.compactMap(\.name).enumerated().map { Variable(id: $0, name: $1) }
        let entries: [MapEntry] = parameters.map { .named($0.name, Expression(.variable($0), range: self.range)) }
        let body = Expression(.map(entries), range: self.range)
        let lambda = Lambda(name: "", parameters: parameters, body: body, captured: [], range: self.range)
        return Closure(lambda: lambda, captured: [], globals: [:])
    }

    /// The clauses without their conditions, which determine what a stored partial match means.
    var outline: String {
        let clauses: [String] = self.clauses.map { clause in
            guard let name = clause.name else { return "without" }
            guard clause.counts != 1...1 else { return ":\(name)" }
            let upper: String = clause.counts.upperBound == .max ? "any" : "\(clause.counts.upperBound)"
            return ":\(name) \(clause.counts.lowerBound) to \(upper) times"
        }
        return clauses.joined(separator: ", ")
    }
}

extension JobOptionReader {
    /// Reads the options and clauses of a pattern, and returns nil after an error.
    mutating func pattern(_ stage: ProcessorForm.Stage, at index: Int) -> StreamPattern? {
        let within: Int64? = self.span(ProcessorForm.stageOption(index, "within"), named: ":within", atLeast: 1)
        let clauses: [StreamPattern.Clause] = stage.patternNames.enumerated().compactMap { number, name in
            let counts: ClosedRange<Int>? = self.counts(ProcessorForm.patternOption(index, number, "times"))
            guard let condition = self.condition(ProcessorForm.patternOption(index, number, "function")), let counts
            else { return nil }
            return StreamPattern.Clause(name: name, counts: counts, condition: condition)
        }
        let option: String = ProcessorForm.stageOption(index, "consecutive")
        guard case .boolean(let isConsecutive) = self.values[option] ?? .boolean(false) else {
            self.report("option-type", ":consecutive needs a boolean", help: "write true or false", option: option)
            return nil
        }
        return within.map {
            StreamPattern(clauses: clauses, within: $0, isConsecutive: isConsecutive, range: stage.range)
        }
    }

    private mutating func condition(_ option: String) -> Closure? {
        if case .function(let closure)? = self.values[option], closure.lambda.parameters.count == 2 { return closure }
        if self.values[option] ?? .nil == .nil {
            self.report("option-type", "a condition cannot be nil", option: option)
        }
        return self.recordFunction(option, label: "a condition")?.closure(named: "record")
    }

    private mutating func counts(_ option: String) -> ClosedRange<Int>? {
        let value: Constant = self.values[option] ?? .integer(1)
        let bounds: [Constant] = if case .list(let elements) = value { elements } else { [value, value] }
        if bounds.count == 2, case .integer(let lower) = bounds[0], lower >= 1 {
            if bounds[1] == .nil { return Int(lower)...Int.max }
            if case .integer(let upper) = bounds[1], upper >= lower { return Int(lower)...Int(upper) }
        }
        let help: String = "write a number of at least 1, a range such as [2 5], or [2 nil] for no maximum"
        self.report("option-value", ":times cannot be \(value.sourceText)", help: help, option: option)
        return nil
    }
}
