internal import FluentSyntax

/// The list builder that receives the values of a loop, or their running sum.
struct LoopResult {
    let register: Int

    /// The source range of the `sum` that consumes the values, if there is one.
    let sum: SourceRange?

    func appending(_ value: Int) -> Instruction {
        Instruction(self.sum == nil ? .builderAppend : .sumAdd, a: self.register, b: value)
    }

    func finish(to destination: Int?, in builder: inout FunctionBuilder, _ range: SourceRange) {
        builder.emit(Instruction(self.sum == nil ? .builderFinish : .sumFinish, a: self.register), self.sum ?? range)
        if let destination { builder.move(self.register, to: destination, range) }
    }
}

/// Compiles the expressions that avoid temporary collections, without changing the order of effects or errors.
extension ProgramCompiler {
    mutating func beginResult(
        sum: SourceRange?,
        in builder: inout FunctionBuilder,
        _ range: SourceRange
    ) throws(CompilationError) -> LoopResult {
        let result = LoopResult(register: builder.allocate(), sum: sum)
        builder.emit(Instruction(.builderBegin, a: result.register), range)
        if sum != nil {
            try self.compile(Expression(.constant(.integer(0)), range: range), to: builder.allocate(), in: &builder)
        }
        return result
    }

    /// Compiles a builtin call that has a cheaper form, and returns false for any other call.
    mutating func compileFused(
        _ builtin: Builtin,
        _ arguments: [Expression],
        to register: Int,
        in builder: inout FunctionBuilder,
        at range: SourceRange
    ) throws(CompilationError) -> Bool {
        guard builtin.signature.accepts(arguments.count) else { return false }
        if try self.compileAccess(
            Expression(.builtin(builtin, arguments: arguments), range: range),
            to: register,
            in: &builder
        ) {
            return true
        }
        switch (builtin, arguments.first?.kind) {
        case (.sum, .forEach(let variable, let sequence, let body, let isNested)):
            let result: LoopResult = try self.beginResult(sum: range, in: &builder, range)
            try self.compileFor(variable, sequence, body, isNested, into: result, in: &builder, at: arguments[0].range)
            result.finish(to: register, in: &builder, range)
        case (.sum, .builtin(let loop, let operands)) where loop == .map || loop == .filter:
            let call = HigherOrderCall(builtin: loop, range: arguments[0].range, destination: register, sum: range)
            try self.compileElementwise(call, operands, in: &builder)
        case (.assoc, .variable(let variable)) where arguments.count == 3:
            guard let flag = builder.ownership[variable.id] else { return false }
            let first: Int = try self.compileArguments(arguments, in: &builder)
            builder.emit(Instruction(.storeOwned, extra: builtin.code, a: register, b: first, c: flag), range)
        case _ where arguments.count == 2 && Self.binaryBuiltins.contains(builtin):
            let (left, right) = (
                try self.operand(arguments[0], in: &builder), try self.operand(arguments[1], in: &builder)
            )
            builder.emit(Instruction(.binary, extra: builtin.code, a: register, b: left, c: right), range)
        default: return false
        }
        return true
    }

    /// The builtins of ``Opcode/binary``, which must not collect garbage, because their arguments are not roots.
    private static let binaryBuiltins: [Builtin] = [
        .divide, .quotient, .remainder, .modulo, .equal, .notEqual, .less, .lessOrEqual, .greater, .greaterOrEqual,
        .min, .max, .bitAnd, .bitOr, .bitXor, .shiftLeft, .shiftRight, .shiftRightUnsigned,
        .nth, .get, .contains, .append, .conj, .cons,
    ]

    private mutating func compileAccess(
        _ expression: Expression,
        to register: Int,
        in builder: inout FunctionBuilder
    ) throws(CompilationError) -> Bool {
        guard let (builtin, collection, part) = expression.fixedAccess,
            case .builtin(_, let arguments) = expression.kind
        else { return false }
        if let known = builder.register(ofPart: expression) {
            builder.move(known, to: register, expression.range)
            return true
        }
        var (opcode, number): (Opcode, Int) = (.element, -1)
        if case .integer(let index) = part {
            number = Int(index)
        } else if case .constant(let key) = arguments[1].kind {
            (opcode, number) = (.field, try self.constant(key, scope: builder.scope, at: expression.range))
        }
        guard UInt16(exactly: number) != nil else { return false }
        let source: Int = try self.operand(collection, in: &builder)
        builder.emit(Instruction(opcode, extra: builtin.code, a: register, b: source, c: number), expression.range)
        return true
    }

    /// Compiles a map literal whose keys are known to be distinct, and returns false for any other.
    mutating func compileRecord(
        _ entries: [MapEntry],
        to register: Int,
        in builder: inout FunctionBuilder,
        at range: SourceRange
    ) throws(CompilationError) -> Bool {
        guard Expression(.map(entries), range: range).literalParts != nil, self.parts.constants.count <= UInt16.max
        else { return false }
        let keys: [Constant] = entries.compactMap { if case .constant(let key) = $0.key.kind { key } else { nil } }
        let template: Int = try self.constant(.list(keys), scope: builder.scope, at: range)
        let first: Int = try self.compileArguments(entries.map(\.value), in: &builder)
        builder.emit(Instruction(.makeRecord, a: register, b: first, c: template), range)
        return true
    }

    /// The number of bindings of a `let` whose uses are analysed, which keeps the compilation time linear.
    private static let analysedBindingsLimit: Int = 32

    /// Compiles the bindings of a `let`, and keeps the parts of a literal in registers if nothing uses it as a whole.
    mutating func bind(
        _ bindings: [Binding],
        before body: Expression,
        in builder: inout FunctionBuilder
    ) throws(CompilationError) {
        for (index, binding) in bindings.enumerated() {
            builder.parts[binding.variable.id] = nil
            if let known = builder.register(ofPart: binding.value) {
                builder.locations[binding.variable.id] = .register(known)
            } else if index < Self.analysedBindingsLimit, let parts = binding.value.literalParts,
                Expression(.let(Array(bindings[(index + 1)...]), body: body), range: body.range).onlyReads(
                    parts.map(\.key),
                    of: binding.variable
                )
            {
                let first: Int = try self.compileArguments(parts.map(\.value), in: &builder)
                builder.parts[binding.variable.id] = Dictionary(uniqueKeysWithValues: zip(parts.map(\.key), first...))
            } else {
                try self.bind(binding, in: &builder)
            }
        }
    }
}

extension FunctionBuilder {
    /// Returns the register that an expression reads, if it is a part of a collection that was never built.
    func register(ofPart expression: Expression) -> Int? {
        guard let access = expression.fixedAccess, let id = access.collection.variableID else { return nil }
        return self.parts[id]?[access.part]
    }
}

extension ProgramCompiler.Callee {
    /// The last parameter and the body of an inlined lambda.
    var elementUse: (variable: Variable, body: Expression)? {
        guard case .inline(let lambda) = self, let variable = lambda.parameters.last else { return nil }
        return (variable, lambda.body)
    }
}
