package import FluentSyntax
internal import RegularExpressions

/// A compiler that turns lambdas and programs into a ``CompiledProgram``.
///
/// Add all functions that one machine will run, and then call ``finish()``.
package struct ProgramCompiler {
    /// A scope in which global names are resolved.
    struct Scope {
        /// The values of the globals, or nil if they are in the machine's slots, as at the top level of a program.
        let constants: [String: Constant]?
        let parent: Int?
        var compiled: [String: Int] = [:]
    }

    /// A function whose body has not been compiled yet.
    struct Pending {
        let function: Int
        let lambda: Lambda
        /// For each element of `lambda.captured`, its index in the constant table, or nil if the value is stored in the
        /// closure object.
        let captured: [Int?]
        let scope: Int
        let selfVariable: Int?
        let selfGlobal: String?
    }

    var parts = ProgramParts(memory: PermanentMemory())
    var scopes: [Scope] = []
    var pending: [Pending] = []
    /// The `Constant` that each entry of the constant table was compiled from, if available.
    var constantSources: [Constant?] = []
    var constantIndexes: [Constant: Int] = [:]
    /// A map from the index of each constant closure to its function number.
    var constantFunctions: [Int: Int] = [:]
    var globalSlots: [String: Int] = [:]
    /// The names that `define` assigns to lambdas, keyed by the lambda's source range.
    var functionNames: [SourceRange: String] = [:]

    package init() {
        self.addStubs()
    }

    /// Compiles a closure, including its captured values, and returns its function index.
    package mutating func add(_ closure: Closure) throws(CompilationError) -> FunctionIndex {
        let index = try self.constant(
            .function(closure),
            scope: self.makeScope(closure.globals),
            at: closure.lambda.range
        )
        try self.compilePending()
        guard let function = self.constantFunctions[index] else {
            preconditionFailure("a closure is always compiled to a function")
        }
        return FunctionIndex(rawValue: function)
    }

    /// Compiles the given function and returns its index.
    ///
    /// A builtin is wrapped in a lambda that takes `argumentCount` arguments.
    package mutating func add(
        function: Constant,
        argumentCount: Int,
        at range: SourceRange
    ) throws(CompilationError) -> FunctionIndex {
        switch function {
        case .function(let closure):
            return try self.add(closure)
        case .builtin(let builtin):
            let parameters = (0..<argumentCount).map { Variable(id: -1 - $0, name: "argument\($0)") }
            let arguments = parameters.map { Expression(.variable($0), range: range) }
            let lambda = Lambda(
                name: builtin.name,
                parameters: parameters,
                body: Expression(.builtin(builtin, arguments: arguments), range: range),
                captured: [],
                range: range
            )
            return try self.add(Closure(lambda: lambda, captured: [], globals: [:]))
        default:
            throw CompilationError(
                "not-a-function",
                "expected a function",
                help: "pass a lambda or the name of a function",
                at: range
            )
        }
    }

    /// Returns the finished, immutable program.
    package consuming func finish() -> CompiledProgram {
        precondition(self.pending.isEmpty, "every added function must be compiled before the program is finished")
        self.parts.globalNames = self.globalSlots.sorted { $0.value < $1.value }.map(\.key)
        return CompiledProgram(self.parts)
    }

    mutating func makeScope(_ constants: [String: Constant]?, parent: Int? = nil) -> Int {
        self.scopes.append(Scope(constants: constants, parent: parent))
        return self.scopes.count - 1
    }

    /// Reserves a number for a function whose body is compiled later.
    mutating func declare(
        _ lambda: Lambda,
        captured: [Int?],
        scope: Int,
        selfVariable: Int? = nil,
        selfGlobal: String? = nil
    ) -> Int {
        let number = self.parts.functions.count
        self.parts.functions.append(
            CompiledProgram.Function(
                name: lambda.name,
                parameterCount: lambda.parameters.count,
                registerCount: 0,
                codeStart: 0,
                codeCount: 0,
                lambda: lambda,
                capturedInObject: captured.map { $0 == nil },
                capturedConstants: captured.map { index in index.flatMap { self.constantSources[$0] } }
            )
        )
        self.pending.append(
            Pending(
                function: number,
                lambda: lambda,
                captured: captured,
                scope: scope,
                selfVariable: selfVariable,
                selfGlobal: selfGlobal
            )
        )
        return number
    }

    mutating func compilePending() throws(CompilationError) {
        while let next = self.pending.popLast() {
            var builder = FunctionBuilder(
                scope: next.scope,
                name: next.lambda.name,
                parameterCount: next.lambda.parameters.count,
                selfVariable: next.selfVariable,
                selfGlobal: next.selfGlobal
            )
            for (register, parameter) in next.lambda.parameters.enumerated() {
                builder.locations[parameter.id] = .register(register)
            }
            var slot = 0
            for (variable, constant) in zip(next.lambda.captured, next.captured) {
                if let constant {
                    builder.locations[variable.id] = .constant(constant)
                } else {
                    builder.locations[variable.id] = .captured(slot)
                    slot += 1
                }
            }
            try self.compileTail(next.lambda.body, in: &builder)
            try self.install(builder, as: next.function, lambda: next.lambda)
        }
    }

    /// Installs the code of a declared function.
    mutating func install(_ builder: FunctionBuilder, as number: Int, lambda: Lambda?) throws(CompilationError) {
        let isTooLarge =
            builder.registerCount > FunctionBuilder.registerLimit
            || builder.code.count > FunctionBuilder.codeLimit
        if isTooLarge {
            throw CompilationError(
                "function-too-large",
                "this function is too large to compile",
                help: "split it into several functions",
                at: lambda?.range ?? FunctionBuilder.nowhere
            )
        }
        let declared = self.parts.functions[number]
        self.parts.functions[number] = CompiledProgram.Function(
            name: builder.name,
            parameterCount: builder.parameterCount,
            registerCount: builder.registerCount,
            codeStart: self.parts.code.count,
            codeCount: builder.code.count,
            lambda: lambda,
            capturedInObject: declared.capturedInObject,
            capturedConstants: declared.capturedConstants
        )
        self.parts.code += builder.code
        self.parts.ranges += builder.ranges
    }
}
