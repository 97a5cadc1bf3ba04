internal import FluentSyntax

/// Compiles the transactional builtins, which retry a function until its transaction commits without a conflict.
extension ProgramCompiler {
    /// Compiles `distributed-transaction`, which takes a retry timeout and a function.
    mutating func compileTransaction(
        _ arguments: [Expression],
        to destination: Int?,
        in builder: inout FunctionBuilder,
        at range: SourceRange
    ) throws(CompilationError) {
        let limit = try self.operand(arguments[0], in: &builder)
        let callee = try self.compileCallee(arguments[1], argumentCount: 0, in: &builder)
        self.check(callee, for: .transaction, in: &builder, at: range)
        try self.compileAttempts(of: .transaction, limit: limit, to: destination, in: &builder, at: range) {
            (compiler, builder, result) throws(CompilationError) in
            try compiler.compileCall(of: callee, with: [], to: result, in: &builder, at: range)
        }
    }

    /// Compiles `(update! m k f extra…)` as a lookup, a call and a store.
    mutating func compileEntryUpdate(
        _ arguments: [Expression],
        to destination: Int?,
        in builder: inout FunctionBuilder,
        at range: SourceRange
    ) throws(CompilationError) {
        let entry = builder.allocate(3)
        try self.compile(arguments[0], to: entry, in: &builder)
        try self.compile(arguments[1], to: entry + 1, in: &builder)
        let callee = try self.compileCallee(arguments[2], argumentCount: arguments.count - 2, in: &builder)
        var registers = [builder.allocate()]
        for extra in arguments.dropFirst(3) {
            let register = builder.allocate()
            try self.compile(extra, to: register, in: &builder)
            registers.append(register)
        }
        self.check(callee, for: .updateEntry, in: &builder, at: range)
        try self.compileAttempts(of: .updateEntry, limit: entry, to: destination, in: &builder, at: range) {
            (compiler, builder, result) throws(CompilationError) in
            let lookUp = Instruction(.builtin, extra: 2, a: registers[0], b: entry, c: Int(Builtin.get.rawValue))
            builder.emit(lookUp, range)
            try compiler.compileCall(of: callee, with: registers, to: entry + 2, in: &builder, at: range)
            // The host implements only the final write. The lookup and the function call are compiled inline.
            let store = Instruction(.builtin, extra: 3, a: result, b: entry, c: Int(Builtin.updateEntry.rawValue))
            builder.emit(store, range)
            builder.move(entry + 2, to: result, range)
        }
    }

    private mutating func compileAttempts(
        of builtin: Builtin,
        limit: Int,
        to destination: Int?,
        in builder: inout FunctionBuilder,
        at range: SourceRange,
        _ body: LoopBody
    ) throws(CompilationError) {
        let result = builder.allocate()
        let pending = builder.allocate()
        let outcome = builder.allocate()
        builder.emit(Instruction(.beginTransaction, extra: builtin.code, a: limit), range)
        let start = builder.position
        let guarded = builder.emit(Instruction(.pushCleanup, extra: 1, a: pending), range)
        try body(&self, &builder, result)
        builder.emit(Instruction(.popHandler), range)
        builder.emit(Instruction(.endTransaction, a: outcome), range)
        let end = builder.emit(Instruction(.jumpIfTrue, a: outcome), range)
        builder.jumpBack(to: start, range)
        builder.land(guarded)
        builder.emit(Instruction(.failTransaction, a: outcome, b: pending), range)
        let failed = builder.emit(Instruction(.jumpIfFalse, a: outcome), range)
        builder.jumpBack(to: start, range)
        builder.land(failed)
        builder.emit(Instruction(.rethrow, a: pending), range)
        builder.land(end)
        if let destination { builder.move(result, to: destination, range) }
    }
}
