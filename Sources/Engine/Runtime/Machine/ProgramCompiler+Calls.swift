internal import FluentSyntax

/// The compilation of lambdas and calls.
extension ProgramCompiler {
    /// The maximum number of arguments of a call, or elements of a literal, that are passed in registers.
    static let registersPerCallLimit = 250

    /// Evaluates expressions into consecutive registers, and returns the first register.
    mutating func compileArguments(
        _ arguments: [Expression],
        in builder: inout FunctionBuilder
    ) throws(CompilationError) -> Int {
        let first = builder.allocate(arguments.count)
        for (offset, argument) in arguments.enumerated() {
            try self.compile(argument, to: first + offset, in: &builder)
        }
        return first
    }

    /// Returns the constant pool indices of a lambda's captured variables, or nil if any of them is not constant.
    func constantCaptures(of lambda: Lambda, in builder: FunctionBuilder) -> [Int]? {
        var result: [Int] = []
        for variable in lambda.captured {
            guard case .constant(let index) = builder.locations[variable.id] else { return nil }
            result.append(index)
        }
        return result
    }

    /// Adds a closure that needs no run-time allocation to the constant pool, and returns its index.
    mutating func constantLambda(
        _ lambda: Lambda,
        captured: [Int],
        scope: Int
    ) throws(CompilationError) -> Int {
        let number = self.declare(lambda, captured: captured, scope: scope)
        let sources = captured.map { self.constantSources[$0] }
        let isKnown = sources.allSatisfy { $0 != nil }
        let source =
            isKnown
            ? Constant.function(Closure(lambda: lambda, captured: sources.compactMap(\.self), globals: [:])) : nil
        let index = self.addConstant(try self.makeClosureValue(number), source: source)
        self.constantFunctions[index] = number
        return index
    }

    mutating func compileLambda(
        _ lambda: Lambda,
        to register: Int,
        in builder: inout FunctionBuilder
    ) throws(CompilationError) {
        if let captured = self.constantCaptures(of: lambda, in: builder) {
            let index = try self.constantLambda(lambda, captured: captured, scope: builder.scope)
            return self.load(index, to: register, in: &builder, lambda.range)
        }
        try self.makeClosure(lambda, selfVariable: nil, to: register, in: &builder)
    }

    /// Emits code that creates a closure object.
    ///
    /// Captured variables that are not bound yet are patched later.
    private mutating func makeClosure(
        _ lambda: Lambda,
        selfVariable: Int?,
        to register: Int,
        in builder: inout FunctionBuilder
    ) throws(CompilationError) {
        let mark = builder.nextRegister
        defer { builder.nextRegister = mark }
        var constants: [Int?] = []
        var held: [Variable] = []
        for variable in lambda.captured {
            if case .constant(let index) = builder.locations[variable.id] {
                constants.append(index)
            } else {
                constants.append(nil)
                held.append(variable)
            }
        }
        guard held.count <= Self.registersPerCallLimit else {
            throw CompilationError(
                "too-many-captures",
                "this function captures more than \(Self.registersPerCallLimit) variables from enclosing scopes",
                help: "pass them in a map",
                at: lambda.range
            )
        }
        let first = builder.allocate(held.count)
        for (offset, variable) in held.enumerated() {
            self.load(variable, to: first + offset, in: &builder, lambda.range)
        }
        let number = self.declare(lambda, captured: constants, scope: builder.scope, selfVariable: selfVariable)
        guard number <= UInt16.max else {
            throw CompilationError(
                "too-many-functions",
                "this program has more than 65,536 functions",
                help: "split it into several programs",
                at: lambda.range
            )
        }
        let instruction = Instruction(.makeClosure, extra: UInt8(held.count), a: register, b: number, c: first)
        builder.emit(instruction, lambda.range)
    }

    /// Binds a group of possibly mutually recursive functions.
    mutating func bind(
        _ bindings: [FunctionBinding],
        in builder: inout FunctionBuilder,
        at range: SourceRange
    ) throws(CompilationError) {
        let names = Set(bindings.map(\.variable.id))
        let isClosed = bindings.allSatisfy { binding in
            binding.lambda.captured.allSatisfy { variable in
                if names.contains(variable.id) { return true }
                if case .constant = builder.locations[variable.id] { return true }
                return false
            }
        }
        if isClosed { return try self.bindConstants(bindings, in: &builder) }
        for binding in bindings { builder.locations[binding.variable.id] = .register(builder.allocate()) }
        for binding in bindings {
            guard case .register(let register) = builder.locations[binding.variable.id] else { continue }
            let id = binding.variable.id
            try self.makeClosure(binding.lambda, selfVariable: id, to: register, in: &builder)
        }
        for binding in bindings {
            guard case .register(let register) = builder.locations[binding.variable.id] else { continue }
            let held = binding.lambda.captured.filter { variable in
                if case .constant = builder.locations[variable.id] { return false }
                return true
            }
            for (slot, variable) in held.enumerated() where names.contains(variable.id) {
                guard case .register(let other) = builder.locations[variable.id] else { continue }
                builder.emit(Instruction(.patchCapture, a: register, b: slot, c: other), range)
            }
        }
    }

    /// Binds functions as constants, which is possible if they capture only constants and each other.
    private mutating func bindConstants(
        _ bindings: [FunctionBinding],
        in builder: inout FunctionBuilder
    ) throws(CompilationError) {
        // The closures refer to each other's function numbers before they are declared, so reserve consecutive numbers
        // first.
        var number = self.parts.functions.count
        for binding in bindings {
            let index = self.addConstant(try self.makeClosureValue(number), source: nil)
            self.constantFunctions[index] = number
            builder.locations[binding.variable.id] = .constant(index)
            number += 1
        }
        for binding in bindings {
            let captured = binding.lambda.captured.map { variable -> Int? in
                if case .constant(let index) = builder.locations[variable.id] { index } else { nil }
            }
            _ = self.declare(
                binding.lambda,
                captured: captured,
                scope: builder.scope,
                selfVariable: binding.variable.id
            )
        }
    }

    /// Returns whether a tail call invokes the function that contains it.
    func callsItself(_ function: Expression, _ argumentCount: Int, in builder: FunctionBuilder) -> Bool {
        guard argumentCount == builder.parameterCount else { return false }
        switch function.kind {
        case .variable(let variable): return variable.id == builder.selfVariable
        case .global(let name): return name == builder.selfGlobal
        default: return false
        }
    }

    mutating func compileSelfCall(
        _ arguments: [Expression],
        in builder: inout FunctionBuilder,
        at range: SourceRange
    ) throws(CompilationError) {
        let first = try self.compileArguments(arguments, in: &builder)
        for offset in 0..<arguments.count { builder.move(first + offset, to: offset, range) }
        builder.jumpBack(to: 0, range)
    }

    mutating func compileCall(
        _ function: Expression,
        _ arguments: [Expression],
        to destination: Int?,
        in builder: inout FunctionBuilder,
        at range: SourceRange
    ) throws(CompilationError) {
        let register = destination ?? builder.allocate()
        if case .lambda(let lambda) = function.kind, lambda.parameters.count == arguments.count {
            for (parameter, argument) in zip(lambda.parameters, arguments) {
                try self.bind(Binding(parameter, argument), in: &builder)
            }
            return try self.compile(lambda.body, to: destination, in: &builder)
        }
        guard arguments.count <= Self.registersPerCallLimit else {
            return try self.compileLongCall(function, arguments, to: register, in: &builder, at: range)
        }
        if let number = try self.knownFunction(function, in: builder) {
            let known = self.parts.functions[number]
            if known.parameterCount == arguments.count, number <= UInt16.max {
                // A callee's registers start after the register that is reserved for its closure.
                _ = builder.allocate()
                let first = try self.compileArguments(arguments, in: &builder)
                builder.emit(Instruction(.call, a: register, b: first, c: number), range)
                return
            }
        }
        let callee = builder.allocate()
        try self.compile(function, to: callee, in: &builder)
        _ = try self.compileArguments(arguments, in: &builder)
        builder.emit(Instruction(.callValue, extra: UInt8(arguments.count), a: register, b: callee), range)
    }

    /// Returns the index of the compiled function if the given location holds a constant closure.
    func constantFunction(_ location: FunctionBuilder.Location?) -> Int? {
        guard case .constant(let index) = location else { return nil }
        return self.constantFunctions[index]
    }

    private mutating func knownFunction(
        _ function: Expression,
        in builder: FunctionBuilder
    ) throws(CompilationError) -> Int? {
        switch function.kind {
        case .variable(let variable):
            return self.constantFunction(builder.locations[variable.id])
        case .global(let name):
            let index = try self.global(name, scope: builder.scope, at: function.range)
            return index.flatMap { self.constantFunctions[$0] }
        default:
            return nil
        }
    }

    /// Compiles a call that has too many arguments to pass in registers, by passing them as a list.
    private mutating func compileLongCall(
        _ function: Expression,
        _ arguments: [Expression],
        to register: Int,
        in builder: inout FunctionBuilder,
        at range: SourceRange
    ) throws(CompilationError) {
        let callee = builder.allocate(2)
        try self.compile(function, to: callee, in: &builder)
        try self.compile(Expression(.list(arguments), range: range), to: callee + 1, in: &builder)
        builder.emit(
            Instruction(.applyValue, extra: OperationCode.call, a: register, b: callee),
            range
        )
    }
}

/// The codes that identify an instruction's operation in error messages.
///
/// A code is either a builtin's number or one of the constants below.
enum OperationCode {
    static let call: UInt8 = 254
    static let `for`: UInt8 = 255

    static func name(_ code: UInt8) -> String {
        switch code {
        case Self.call: "call"
        case Self.for: "for"
        default: Builtin(rawValue: UInt16(code))?.name ?? ""
        }
    }
}

extension Builtin {
    /// The builtin's number as an operand.
    ///
    /// Only the first 254 builtins have one, which include all that call functions or have their own instructions.
    var code: UInt8 { UInt8(self.rawValue) }
}
