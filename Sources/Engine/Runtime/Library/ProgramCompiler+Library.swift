internal import FluentSyntax

/// The compilation of the higher-order builtins whose loops keep a position, a flag or a best element.
extension ProgramCompiler {
    /// Compiles `map-indexed`, `take-while` or `drop-while`.
    mutating func compileScan(
        _ call: HigherOrderCall,
        _ callee: Callee,
        _ source: Expression,
        in builder: inout FunctionBuilder
    ) throws(CompilationError) {
        let range: SourceRange = call.range
        let list: LoopResult = try self.beginResult(sum: nil, in: &builder, range)
        // The register holds the position, or whether the function has accepted all elements so far.
        let state: Int = builder.allocate()
        let initial: Constant = call.builtin == .mapIndexed ? .integer(0) : .boolean(true)
        try self.compile(Expression(.constant(initial), range: range), to: state, in: &builder)
        var exits: [Int] = []
        try self.compileLoop(over: source, operation: call.builtin.code, in: &builder, at: range) {
            (compiler, builder, element) throws(CompilationError) in
            let result: Int = builder.allocate()
            switch call.builtin {
            case .mapIndexed:
                try compiler.compileCall(of: callee, with: [state, element], to: result, in: &builder, at: range)
                builder.emit(list.appending(result), range)
                builder.emit(Instruction(.addImmediate, extra: Builtin.add.code, a: state, b: state, c: 1), range)
            case .takeWhile:
                try compiler.compileCall(of: callee, with: [element], to: result, in: &builder, at: range)
                exits.append(builder.emit(Instruction(.jumpIfFalse, a: result), range))
                builder.emit(list.appending(element), range)
            default:
                let keep: Int = builder.emit(Instruction(.jumpIfFalse, a: state), range)
                try compiler.compileCall(of: callee, with: [element], to: result, in: &builder, at: range)
                builder.move(result, to: state, range)
                let skip: Int = builder.emit(Instruction(.jumpIfTrue, a: state), range)
                builder.land(keep)
                builder.emit(list.appending(element), range)
                builder.land(skip)
            }
        }
        builder.land(exits)
        list.finish(to: call.destination, in: &builder, range)
    }

    /// Compiles `max-by` or `min-by`.
    mutating func compileBest(
        _ call: HigherOrderCall,
        _ callee: Callee,
        _ source: Expression,
        in builder: inout FunctionBuilder
    ) throws(CompilationError) {
        let range: SourceRange = call.range
        let (best, seen, keys): (Int, Int, Int) = (builder.allocate(), builder.allocate(), builder.allocate(2))
        for register in [best, seen, keys] {
            try self.compile(Expression(.constant(.nil), range: range), to: register, in: &builder)
        }
        try self.compileLoop(over: source, operation: call.builtin.code, in: &builder, at: range) {
            (compiler, builder, element) throws(CompilationError) in
            try compiler.compileCall(of: callee, with: [element], to: keys + 1, in: &builder, at: range)
            let first: Int = builder.emit(Instruction(.jumpIfFalse, a: seen), range)
            let isBetter: Int = builder.allocate()
            builder.emit(.calling(call.builtin, 2, from: keys, to: isBetter), range)
            let skip: Int = builder.emit(Instruction(.jumpIfFalse, a: isBetter), range)
            builder.land(first)
            builder.move(element, to: best, range)
            builder.move(keys + 1, to: keys, range)
            try compiler.compile(Expression(.constant(.boolean(true)), range: range), to: seen, in: &builder)
            builder.land(skip)
        }
        if let destination = call.destination { builder.move(best, to: destination, range) }
    }
}
