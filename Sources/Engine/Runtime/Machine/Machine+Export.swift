package import FluentSyntax
internal import JobPlan

/// Support for exporting values from a register machine.
extension Machine where Host: ~Copyable {
    /// Converts a value to the form that is sent to workers.
    ///
    /// A function includes the globals that it needs.
    ///
    /// Throws if the value contains something that cannot be serialised: a stream, a job or a function that captured
    /// itself.
    package func export(_ value: Value, at range: SourceRange) throws(EvaluationError) -> Constant {
        var ledger = self.makeLedger()
        let constant = try self.constant(value, at: range, depth: 0, &ledger)
        guard case .function(let closure) = constant else { return constant }
        let globals = self.globals(reachedFrom: closure, at: range, &ledger)
        try ledger.charge(0, at: range)
        return .function(Closure(lambda: closure.lambda, captured: closure.captured, globals: globals))
    }

    func makeLedger() -> ExportLedger {
        let limitBytes = Swift.max(self.workspace.limits.memoryBytes, MachineLimits().memoryBytes)
        return ExportLedger(limitBytes: limitBytes, for: "submit-job")
    }

    /// Returns the globals that a function refers to, directly or indirectly.
    ///
    /// These are usually a small subset of a large program's globals.
    private func globals(
        reachedFrom closure: Closure,
        at range: SourceRange,
        _ ledger: inout ExportLedger
    ) -> [String: Constant] {
        var globals: [String: Constant] = [:]
        var seen: Set<String> = []
        var waiting = closure.reachableGlobalNames
        while let name = waiting.popLast() {
            guard seen.insert(name).inserted, let global = self.global(name) else { continue }
            // Skip globals that cannot be serialised. A lambda that uses such a global fails with an undefined-name
            // error.
            guard let exported = try? self.constant(global, at: range, depth: 0, &ledger) else { continue }
            globals[name] = exported
            waiting += exported.closures.flatMap(\.reachableGlobalNames)
        }
        return globals
    }

    func constant(
        _ value: Value,
        at range: SourceRange,
        depth: Int,
        _ ledger: inout ExportLedger
    ) throws(EvaluationError) -> Constant {
        guard value.holdsAddress else { return try self.converted(value, at: range, depth: depth, &ledger) }
        if let known = try ledger.reuse(value, depth: depth, at: range) { return known }
        let start = ledger.byteCount
        try ledger.charge(ownBytesOf: value, at: range)
        let constant = try self.converted(value, at: range, depth: depth, &ledger)
        ledger.keep(constant, of: value, depth: depth, since: start)
        return constant
    }

    private func converted(
        _ value: Value,
        at range: SourceRange,
        depth: Int,
        _ ledger: inout ExportLedger
    ) throws(EvaluationError) -> Constant {
        guard depth <= ValueWalk.depthLimit else {
            throw EvaluationError(
                .invalidArgument(operation: "submit-job", reason: "a value is nested too deeply"),
                at: range
            )
        }
        switch value.tag {
        case .nil: return .nil
        case .boolean: return .boolean(value.bits != 0)
        case .integer: return .integer(value.integer)
        case .longInteger: return .longInteger(value.text.string)
        case .float: return .float(value.float)
        case .string: return .string(value.text.array)
        case .symbol: return .symbol(value.text.string)
        case .keyword: return .keyword(value.text.string)
        case .list: return .list(try self.constants(value.elements, at: range, depth: depth, &ledger))
        case .set: return .set(try self.constants(value.elements, at: range, depth: depth, &ledger))
        case .map: return .map(try self.entries(value.pairs, at: range, depth: depth, &ledger))
        case .regex: return .regex(value.regexPattern.string)
        case .builtin:
            guard let builtin = Builtin(rawValue: UInt16(truncatingIfNeeded: value.bits)) else { break }
            return .builtin(builtin)
        case .function where value.isNameReference:
            let found: Value
            do throws(Code) { found = try self.resolved(value) } catch { throw EvaluationError(error, at: range) }
            return try self.constant(found, at: range, depth: depth + 1, &ledger)
        case .function: return .function(try self.closure(value, at: range, depth: depth, &ledger))
        case .handle:
            if let constant = self.host.constant(ofHandle: Int(value.bits)) { return constant }
        case .stream:
            let reason: String = "a function cannot capture results that are read on demand; capture (concat results)"
            throw EvaluationError(.invalidArgument(operation: "submit-job", reason: reason), at: range)
        }
        let found = value.tag.typeName
        throw EvaluationError(
            .typeMismatch(operation: "submit-job", expected: "values that can be sent to workers", found: found),
            at: range
        )
    }

    private func constants(
        _ elements: Elements,
        at range: SourceRange,
        depth: Int,
        _ ledger: inout ExportLedger
    ) throws(EvaluationError) -> [Constant] {
        var constants: [Constant] = []
        for index in 0..<elements.count {
            constants.append(try self.constant(elements[index], at: range, depth: depth + 1, &ledger))
        }
        return constants
    }

    private func entries(
        _ pairs: Elements,
        at range: SourceRange,
        depth: Int,
        _ ledger: inout ExportLedger
    ) throws(EvaluationError) -> [ConstantEntry] {
        let constants = try self.constants(pairs, at: range, depth: depth, &ledger)
        return stride(from: 0, to: constants.count, by: 2).map { ConstantEntry(constants[$0], constants[$0 + 1]) }
    }

    /// Exports a closure without its globals.
    ///
    /// The globals are added only to the outermost closure, and nested closures look them up there.
    private func closure(
        _ value: Value,
        at range: SourceRange,
        depth: Int,
        _ ledger: inout ExportLedger
    ) throws(EvaluationError) -> Closure {
        let function = self.program.functions[value.closureFunction]
        guard let lambda = function.lambda else {
            throw EvaluationError(
                .typeMismatch(operation: "submit-job", expected: "a lambda", found: value.tag.typeName),
                at: range
            )
        }
        var held = 0
        var captured: [Constant] = []
        for (index, isHeld) in function.capturedInObject.enumerated() {
            if isHeld {
                captured.append(try self.constant(value.closureCaptures[held], at: range, depth: depth + 1, &ledger))
                held += 1
            } else if let known = function.capturedConstants[index] {
                captured.append(known)
            } else {
                let expected = "values that can be sent to workers"
                let found = "a function that captures itself"
                throw EvaluationError(
                    .typeMismatch(operation: "submit-job", expected: expected, found: found),
                    at: range
                )
            }
        }
        return Closure(lambda: lambda, captured: captured, globals: [:])
    }
}
