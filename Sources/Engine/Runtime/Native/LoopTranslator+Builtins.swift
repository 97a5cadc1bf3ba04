internal import FluentSyntax

/// The cases of builtins that cannot fail and cost no steps.
extension LoopTranslator {
    func call(_ builtin: Builtin, _ arguments: [IRValue]) {
        let (ir, first): (IRWriter, IRValue) = (self.ir, arguments[0])
        switch (builtin, arguments.count) {
        case (.add, 2...): self.compute("add", arguments)
        case (.subtract, 2...): self.compute("sub", arguments)
        case (.multiply, 2...): self.compute("mul", arguments)
        case (.divide, 2):
            ir.require(ir("icmp ne", arguments[1].bits, 0), else: self.slow)
            self.computeFloat("div", arguments)
        case (.quotient, 2), (.remainder, 2), (.modulo, 2):
            ir.require(arguments, are: .integer, else: self.slow)
            ir.require(ir("icmp sge", first.bits, 0), else: self.slow)
            ir.require(ir("icmp sgt", arguments[1].bits, 0), else: self.slow)
            self.finish(IRValue(.integer, ir(builtin == .quotient ? "udiv" : "urem", first.bits, arguments[1].bits)))
        case (.min, 2...), (.max, 2...): self.chooseExtreme(builtin == .min ? "lt" : "gt", arguments)
        case (.absolute, 1):
            ir.attempt { other in
                ir.require(arguments, are: .integer, else: other)
                let negated: Operand = ir.checked("sub", "0", first.bits, overflow: self.slow)
                self.finish(IRValue(.integer, ir.select(ir("icmp slt", first.bits, 0), negated, first.bits)))
            }
            ir.require(arguments, are: .float, else: self.slow)
            self.finish(IRValue(.float, ir("and", first.bits, Int64.max)))
        case (.bitAnd, 2...): self.combineBits("and", arguments)
        case (.bitOr, 2...): self.combineBits("or", arguments)
        case (.bitXor, 2...): self.combineBits("xor", arguments)
        case (.bitNot, 1): self.combineBits("xor", [first, IRValue(.integer, "-1")])
        case (.shiftLeft, 2), (.shiftRight, 2), (.shiftRightUnsigned, 2):
            ir.require(ir("icmp ult", arguments[1].bits, 64), else: self.slow)
            self.combineBits(builtin == .shiftLeft ? "shl" : builtin == .shiftRight ? "ashr" : "lshr", arguments)
        case (.squareRoot, 1):
            self.finish(ir.value(ofFloat: ir("call double @llvm.sqrt.f64(double \(ir.float(first, else: self.slow)))")))
        case (.equal, 2), (.notEqual, 2), (.less, 2), (.lessOrEqual, 2), (.greater, 2), (.greaterOrEqual, 2):
            self.compare(builtin, first, arguments[1]) { self.finish(ir.boolean($0)) }
        case (.not, 1): self.finish(ir.boolean(ir.isFalse(first)))
        case (.isNil, 1): self.finish(ir.boolean(ir("icmp eq", ir.tag(first), 0)))
        case (.count, 1), (.isEmpty, 1):
            ir.require(arguments, are: .list, else: self.slow)
            self.finish(
                builtin == .count ? IRValue(.integer, ir.count(first)) : ir.boolean(ir("icmp eq", ir.count(first), 0))
            )
        case (.last, 1): self.call(.nth, [first, IRValue(.integer, ir("sub", ir.count(first), 1))])
        case (.nth, 2...), (.get, 2...):
            ir.require([first], are: .list, else: self.slow)
            ir.require([arguments[1]], are: .integer, else: self.slow)
            self.finish(ir.element(arguments[1].bits, of: first, else: self.slow))
        case (.append, 2), (.conj, 2): self.extend(first, with: arguments[1])
        default: ir.jump(self.slow)
        }
    }

    private func compute(_ operation: String, _ operands: [IRValue]) {
        self.ir.attempt { other in
            self.ir.require(operands, are: .integer, else: other)
            let result: Operand = operands.dropFirst().reduce(operands[0].bits) {
                self.ir.checked(operation, $0, $1.bits, overflow: self.slow)
            }
            self.finish(IRValue(.integer, result))
        }
        self.computeFloat(operation, operands)
    }

    private func combineBits(_ operation: String, _ operands: [IRValue]) {
        self.ir.require(operands, are: .integer, else: self.slow)
        self.finish(
            IRValue(.integer, operands.dropFirst().reduce(operands[0].bits) { self.ir(operation, $0, $1.bits) })
        )
    }

    private func computeFloat(_ operation: String, _ operands: [IRValue]) {
        let ir: IRWriter = self.ir
        ir.require(ir("or i1 \(ir.has(operands[0], .float)), \(ir.has(operands[1], .float))"), else: self.slow)
        let floats: [Operand] = operands.map { ir.float($0, else: self.slow) }
        self.finish(ir.value(ofFloat: floats.dropFirst().reduce(floats[0]) { ir("f\(operation) double \($0), \($1)") }))
    }

    private func chooseExtreme(_ order: String, _ operands: [IRValue]) {
        let ir: IRWriter = self.ir
        ir.attempt { other in
            ir.require(operands, are: .integer, else: other)
            let result: Operand = operands.dropFirst().reduce(operands[0].bits) {
                ir.select(ir("icmp s\(order)", $0, $1.bits), $0, $1.bits)
            }
            self.finish(IRValue(.integer, result))
        }
        guard operands.count == 2 else { return ir.jump(self.slow) }
        let (left, right): (IRValue, IRValue) = (operands[0], operands[1])
        let floats: String = "double \(ir.float(left, else: self.slow)), \(ir.float(right, else: self.slow))"
        // Ties and NaN have their own rules.
        ir.require(ir("fcmp one \(floats)"), else: self.slow)
        let isLeft: Operand = ir("fcmp o\(order) \(floats)")
        self.finish(
            IRValue(bits: ir.select(isLeft, left.bits, right.bits), meta: ir.select(isLeft, left.meta, right.meta))
        )
    }

    /// Writes a comparison, and lets `use` write the code that follows each of its cases.
    func compare(_ builtin: Builtin, _ left: IRValue, _ right: IRValue, _ use: (Operand) -> Void) {
        let ir: IRWriter = self.ir
        let (integers, floats): (String, String) =
            switch builtin {
            case .equal: ("eq", "oeq")
            case .notEqual: ("ne", "une")
            case .less: ("slt", "olt")
            case .lessOrEqual: ("sle", "ole")
            case .greater: ("sgt", "ogt")
            default: ("sge", "oge")
            }
        ir.attempt { other in
            ir.require([left, right], are: .integer, else: other)
            use(ir("icmp \(integers)", left.bits, right.bits))
        }
        guard builtin == .equal || builtin == .notEqual else {
            return use(
                ir("fcmp \(floats) double \(ir.float(left, else: self.slow)), \(ir.float(right, else: self.slow))")
            )
        }
        // The language represents a character as a string.
        let characters: [Operand] = [left, right].map { text in
            ir.require(ir("icmp eq", text.meta, IRValue(.string, "0", count: 1).meta), else: self.slow)
            return ir("load i8, ptr \(ir.pointer(text.bits))")
        }
        use(ir("icmp \(integers) i8 \(characters[0]), \(characters[1])"))
    }
}
