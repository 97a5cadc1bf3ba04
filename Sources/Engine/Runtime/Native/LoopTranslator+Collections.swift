/// The instructions that build and search collections.
extension LoopTranslator {
    func translateCollection() {
        let (i, ir): (Instruction, IRWriter) = (self.i, self.ir)
        switch i.opcode {
        case .builderBegin: self.finish(IRValue(.emptyBuilder))
        case .sumAdd:
            ir.attempt { other in
                ir.require([self[i.b]], are: .integer, else: other)
                self.setBits(i.a, 1, ir.checked("add", self[i.a, 1].bits, self[i.b].bits, overflow: other))
                ir.jump(self.next)
            }
            self.appendToBuilder()
        case .builderAppend: self.appendToBuilder()
        case .sumFinish:
            ir.require(ir("icmp eq", self[i.a].bits, 0), else: self.slow)
            self.finish(IRValue(.integer, self[i.a, 1].bits))
        case .builderFinish:
            let list: IRValue = self[i.a]
            ir.attempt { done in
                ir.require(ir("icmp ne", list.bits, 0), else: done)
                let stream: Operand = ir.load(
                    ir.pointer(list.bits),
                    Value.builderStreamOffset - Value.builderHeaderBytes
                )
                ir.branch(ir("icmp eq", stream, 0), done, else: self.slow)
            }
            self.finish(
                IRValue(bits: list.bits, meta: ir("xor", list.meta, Value.builderTag ^ Value.Tag.list.rawValue))
            )
        case .makeList where i.c <= Self.operandLimit: self.make(.list, (0..<Int(i.c)).map { self[i.b, $0] })
        case .makeRecord where unsafe self.program.constants[Int(i.c)].count <= Self.operandLimit:
            let (template, keys): (Elements, Operand) = (
                unsafe self.program.constants[Int(i.c)].elements, ir.pointer(ir["%constants", Int(i.c)].bits)
            )
            self.make(
                .map,
                (0..<template.count).flatMap {
                    [IRValue(bits: ir[keys, $0].bits, meta: "\(template[$0].meta)"), self[i.b, $0]]
                }
            )
        case .field: self.findField(unsafe self.program.constants[Int(i.c)].text, in: self[i.b])
        default: ir.jump(self.slow)
        }
    }

    private func appendToBuilder() {
        let (ir, list, element): (IRWriter, IRValue, IRValue) = (self.ir, self[self.i.a], self[self.i.b])
        ir.requireNoStream(element, else: self.slow)
        ir.require(ir("icmp ne", list.bits, 0), else: self.slow)
        ir.require(
            ir("icmp ult", ir.count(list), ir.load(ir.pointer(list.bits), -Value.builderHeaderBytes)),
            else: self.slow
        )
        self.finish(list, with: element)
    }

    /// Appends to a list without a ``CollectionBuffer``, if it is the last allocation.
    func extend(_ list: IRValue, with element: IRValue) {
        let ir: IRWriter = self.ir
        ir.require(ir("icmp eq", ir("and", list.meta, 0xFFFF), Value.Tag.list.rawValue), else: self.slow)
        ir.requireNoStream(element, else: self.slow)
        let end: Operand = ir.address(of: ir.count(list), in: list)
        for field in [self.layout.lastEnd, self.layout.cursor] {
            ir.require(ir("icmp eq", end, ir.load("%workspace", field)), else: self.slow)
        }
        _ = self.allocate(1)
        self.finish(list, with: element)
    }

    private func finish(_ list: IRValue, with element: IRValue) {
        self.ir[self.ir.pointer(self.ir.address(of: self.ir.count(list), in: list)), 0] = element
        self.finish(IRValue(bits: list.bits, meta: self.ir("add", list.meta, 1 << 16)))
    }

    private func make(_ tag: Value.Tag, _ parts: [IRValue]) {
        for part in parts { self.ir.requireNoStream(part, else: self.slow) }
        let address: Operand = self.allocate(parts.count)
        for (index, part) in parts.enumerated() { self.ir[self.ir.pointer(address), index] = part }
        self.finish(IRValue(tag, address, count: tag == .map ? parts.count / 2 : parts.count))
    }

    /// Allocates values in the arena's current chunk, and returns their address.
    private func allocate(_ count: Int) -> Operand {
        let (ir, byteCount): (IRWriter, Int) = (self.ir, count * MemoryLayout<Value>.stride)
        let start: Operand = ir.load("%workspace", self.layout.cursor)
        let end: Operand = ir("add", start, byteCount)
        ir.require(ir("icmp ule", end, ir.load("%workspace", self.layout.end)), else: self.slow)
        for field in [self.layout.cursor, self.layout.lastEnd] { ir.store(end, "%workspace", field) }
        ir.store(
            ir("add", ir.load("%workspace", self.layout.usedBytes), byteCount),
            "%workspace",
            self.layout.usedBytes
        )
        return start
    }

    private func findField(_ name: Bytes, in map: IRValue) {
        let ir: IRWriter = self.ir
        guard (1...MemoryLayout<UInt128>.size).contains(name.count) else { return ir.jump(self.slow) }
        let (start, search, mismatch): (Label, Label, Label) = (ir.makeLabel(), ir.makeLabel(), ir.makeLabel())
        ir.require([map], are: .map, else: self.slow)
        ir.branch(ir("icmp ult", ir.count(map), CollectionBuffer.minimumCount), start, else: self.slow)
        ir.begin(start)
        let end: Operand = ir.address(of: ir("shl", ir.count(map), 1), in: map)
        ir.jump(search)
        ir.begin(search)
        let address: Operand = ir("phi i64 [\(map.bits), %\(start)], [%after\(mismatch), %\(mismatch)]")
        ir.require(ir("icmp ult", address, end), else: self.slow)
        let key: IRValue = ir[ir.pointer(address), 0]
        // The tags of strings and keywords differ in one bit.
        let meta: Operand = ir("or", key.meta, Value.Tag.keyword.rawValue ^ Value.Tag.string.rawValue)
        ir.require(ir("icmp eq", meta, IRValue(.keyword, "0", count: name.count).meta), else: mismatch)
        let text: UInt128 = name.array.reversed().reduce(0) { $0 << 8 | UInt128($1) }
        let found: Operand = ir("load i\(8 * name.count), ptr \(ir.pointer(key.bits)), align 1")
        ir.require(ir("icmp eq i\(8 * name.count) \(found), \(text)"), else: mismatch)
        self.finish(ir[ir.pointer(address), 1])
        ir.begin(mismatch)
        ir.line("%after\(mismatch) = add i64 \(address), \(2 * MemoryLayout<Value>.stride)")
        ir.jump(search)
    }
}
