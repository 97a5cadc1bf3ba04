internal import FluentSyntax

/// The implementation of builtin calls, and of infrequent instructions that run once per call or loop.
extension Machine where Host: ~Copyable {
    @inline(never)
    mutating func performRarely(_ i: Instruction, _ registers: Registers) throws(Code) {
        unsafe self.show(self.next)
        switch i.opcode {
        case .loadGlobal: registers[i.a] = try self.loadGlobal(i.wide)
        case .storeGlobal: try self.define(i.wide, as: registers[i.a])
        case .makeClosure: registers[i.a] = try self.workspace.makeClosure(i, registers)
        case .patchCapture: registers[i.a].closureCaptures[Int(i.b)] = registers[i.c]
        case .makeMap:
            let pairs = try self.settle(registers.slice(i.b, 2 * Int(i.c)))
            registers[i.a] = try self.workspace.makeMap(pairs, .assoc)
        case .makeRecord:
            let template: Value = self.constants[Int(i.c)]
            let values: Elements = try self.settle(registers.slice(i.b, template.count))
            let pairs: Elements = try self.workspace.makeElements(2 * values.count)
            for index in 0..<values.count {
                (pairs[2 * index], pairs[2 * index + 1]) = (template.elements[index], values[index])
            }
            registers[i.a] = Value(.map, of: pairs)
        case .storeOwned:
            _ = try self.settle(registers.slice(i.b, 3))
            try self.workspace.storeOwned(i, registers)
        case .zipBegin: try self.beginZip(i, registers)
        case .sumFinish: try self.finishSum(i, registers)
        case .builderBegin: registers[i.a] = Value.emptyBuilder
        case .builderAppendAll: try self.appendAll(i, registers)
        case .builderFinish: registers[i.a] = try self.finished(registers[i.a])
        case .iterateBegin: try self.beginIteration(i, registers)
        case .rangeBegin: try self.workspace.beginRange(i, registers)
        case .checkFunction:
            let value = registers[i.a]
            if !value.isFunction, !value.has(.keyword) {
                throw .typeMismatch(
                    operation: OperationCode.name(i.extra),
                    expected: TypeName.function,
                    found: value.typeName
                )
            }
        case .noMatch: throw .noMatch
        case .pushHandler: self.pushRecovery(i, isCleanup: false)
        case .pushCleanup: self.pushRecovery(i, isCleanup: true)
        case .popHandler: _ = unsafe self.recoveries.popLast()
        case .rethrow: throw self.pendingErrors[Int(registers[i.a].integer)].code
        case .beginTransaction, .endTransaction, .failTransaction: try self.performTransaction(i, registers)
        case .connector: try self.makeConnector(i, registers)
        case .makeJob: registers[i.a] = try self.makeJob(registers[i.b].elements)
        default: preconditionFailure("the main loop handles this instruction")
        }
    }

    @inline(never)
    mutating func makeList(_ values: Elements) throws(Code) -> Value {
        let elements = try self.workspace.makeElements(values.count)
        for index in 0..<values.count {
            if values[index].has(.stream) { values[index] = try self.materialise(values[index]) }
            elements[index] = values[index]
        }
        return Value(.list, of: elements)
    }

    private mutating func beginZip(_ i: Instruction, _ registers: Registers) throws(Code) {
        (registers[i.a], registers[i.a, 1], registers[i.a, 2]) = (registers[i.b], registers[i.c], Value(Int64(0)))
        let sequences: Elements = try self.settle(registers.slice(i.a, 2))
        for index in 0..<2 where !sequences[index].has(.list) {
            sequences[index] = Value(.list, of: try self.workspace.elements(sequences[index], .zip))
        }
    }

    private mutating func finishSum(_ i: Instruction, _ registers: Registers) throws(Code) {
        guard registers[i.a].bits != 0 else { return registers[i.a] = registers[i.a, 1] }
        if registers[i.a, 1].bits != 0 { try self.append(registers[i.a, 1], to: i.a, registers) }
        registers[i.a] = try self.finished(registers[i.a])
        registers[i.a] = try self.perform(.sum, registers.slice(i.a, 1))
    }

    private func loadGlobal(_ slot: Int) throws(Code) -> Value {
        let value = unsafe self.globals[slot]
        if value.rawTag == Self.unsetGlobal.rawTag { throw .undefined(name: self.program.globalNames[slot]) }
        return value
    }

    private mutating func makeConnector(_ i: Instruction, _ registers: Registers) throws(Code) {
        let shape = self.program.connectors[Int(i.c)]
        let values = registers.slice(i.b, shape.argumentCount + shape.optionNames.count)
        let call = ConnectorEvaluation(name: shape.name, optionNames: shape.optionNames, values: values)
        do throws(EvaluationError) {
            let range = self.failingRange()
            registers[i.a] = try self.host.makeConnector(call, at: range, in: &self.workspace.arena)
        } catch {
            throw error.code
        }
    }

    private mutating func makeJob(_ parts: Elements) throws(Code) -> Value {
        do throws(EvaluationError) {
            let range: SourceRange = self.failingRange()
            var values: [Constant] = []
            for index in 1..<parts.count { values.append(try self.export(parts[index], at: range)) }
            let options: [Constant] = Array(values.dropFirst())
            return try self.host.makeJob(parts[0].text.string, arguments: values[0], options: options, at: range)
        } catch {
            throw error.code
        }
    }

    /// Performs periodic housekeeping at the end of a loop iteration: refilling the step budget and collecting garbage.
    @inline(never)
    mutating func finishRound() throws(Code) {
        if self.workspace.stepsLeft < 0 { try self.workspace.refillOrPreempt() }
        if self.workspace.arena.usedBytes > self.collectionThreshold { try self.collectGarbage() }
    }

    // MARK: Builtins

    @inline(__always)
    mutating func perform(_ i: Instruction, _ registers: Registers, _ pc: UnsafePointer<Instruction>) throws(Code) {
        unsafe self.next = pc
        unsafe self.show(pc)
        if try self.workspace.performLocally(i, registers, self.constants, self.spareRegisters) { return }
        registers[i.a] = try self.performGenerally(i, registers)
    }

    /// Three slots of the stack's headroom, whose first slot is reserved for the aggregation of a stream.
    @inline(__always)
    var spareRegisters: Elements { unsafe Elements(start: self.stack + self.extent + 1, count: 3) }

    @inline(never)
    private mutating func performGenerally(_ i: Instruction, _ registers: Registers) throws(Code) -> Value {
        let (builtin, arguments) = i.call(registers, self.constants, self.spareRegisters)
        if builtin == .get, arguments.count >= 2, arguments[0].has(.handle), !arguments[1].has(.stream),
            let value = self.host.localValue(of: arguments[1], in: arguments[0], arena: &self.workspace.arena)
        {
            return value
        }
        return try self.perform(builtin, arguments)
    }

    /// Performs an actor operation.
    ///
    /// Its source range is looked up only if the host's fast path cannot handle the call.
    @inline(never)
    mutating func performActorOperation(
        _ i: Instruction,
        _ registers: Registers,
        _ pc: UnsafePointer<Instruction>
    ) throws(Code) -> Value {
        unsafe self.next = pc
        let (operation, arguments) = (i.actorOperation, registers.slice(i.b, Int(i.extra)))
        if let value = self.host.performDirectly(operation, arguments, in: &self.workspace.arena) { return value }
        return try self.perform(operation.builtin, arguments)
    }

    mutating func perform(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        for index in 0..<arguments.count where arguments[index].has(.stream) {
            if let value = try self.performOnStream(builtin, arguments, streamIndex: index) { return value }
            arguments[index] = try self.materialise(arguments[index])
        }
        switch self.workspace.routes[Int(builtin.rawValue)] {
        case .workspace: return try self.workspace.perform(builtin, arguments)
        case .host: return try self.performInHost(builtin, arguments)
        case .hostWithCallback: return try self.performInHost(builtin, try self.hold(arguments))
        // A distributed map value is only a handle, so the host must look up the entries.
        case .hostForDistributedMap:
            switch arguments[0].dataForm {
            case .map, .set: return try self.performInHost(builtin, arguments)
            default: return try self.workspace.perform(builtin, arguments)
            }
        case .machine where builtin == .emit:
            do throws(EvaluationError) {
                try self.host.emit(key: arguments[0], value: arguments[1])
            } catch {
                throw error.code
            }
            return .nil
        case .machine:
            self.thrown = arguments[0]
            throw .thrown(try self.workspace.shown(arguments[0], .throwValue).string)
        }
    }

    private mutating func performInHost(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        let range = self.failingRange()
        let buffer = unsafe UnsafeBufferPointer(start: UnsafePointer(arguments.start), count: arguments.count)
        do throws(EvaluationError) {
            if let value = try unsafe self.jobData?.perform(builtin, buffer, at: range, in: &self.workspace.arena) {
                return value
            }
            if try unsafe self.notes?.perform(builtin, buffer, at: range) == true { return .nil }
            return try unsafe self.host.perform(builtin, buffer, at: range, in: &self.workspace.arena)
        } catch {
            throw error.code
        }
    }
}

/// The dispatch target for a builtin call.
///
/// The interpreter loop uses this one-byte summary instead of the full builtin table.
enum BuiltinRoute {
    case workspace
    case machine
    case host
    case hostWithCallback
    case hostForDistributedMap

    static let all: [BuiltinRoute] = Builtin.allCases.map { builtin in
        switch builtin.handler {
        case .pure: .workspace
        case .machine: .machine
        case .mapLookup: .hostForDistributedMap
        case .output, .environment, .operator, .jobs, .cluster, .actors, .services, .http, .store, .transaction:
            builtin.effects.contains(.callback) ? .hostWithCallback : .host
        }
    }
}
