internal import CKernels
package import FluentSyntax
internal import JobPlan
internal import RegularExpressions

/// The constants of a program, which are stored in its permanent memory.
extension ProgramCompiler {
    static let memoryExhausted = CompilationError(
        "constants-too-large",
        "the constants of this program need more than 1 GiB",
        help: "read them from a file instead",
        at: FunctionBuilder.nowhere
    )

    /// Returns the constant pool index of the given constant, adding it if necessary.
    mutating func constant(_ constant: Constant, scope: Int, at range: SourceRange) throws(CompilationError) -> Int {
        if let known = self.constantIndexes[constant] { return known }
        if case .builtin(let builtin) = constant, Self.variesByCall(builtin) { self.parts.isRepeatable = false }
        var function: Int? = nil
        let value: Value
        if case .function(let closure) = constant {
            let number = try self.declare(closure, scope: scope, selfGlobal: nil, at: range)
            function = number
            value = try self.makeClosureValue(number, named: self.name(of: closure))
        } else {
            value = try self.makeValue(constant, scope: scope, at: range)
        }
        let index = self.addConstant(value, source: constant)
        if let function { self.constantFunctions[index] = function }
        if Self.isShareable(constant) { self.constantIndexes[constant] = index }
        return index
    }

    mutating func addConstant(_ value: Value, source: Constant?) -> Int {
        self.parts.constants.append(value)
        self.constantSources.append(source)
        return self.parts.constants.count - 1
    }

    /// Returns whether equal constants may share a pool entry.
    ///
    /// Zero and negative zero compare equal but are distinct, so they need separate entries. The same can be true of
    /// closures from different scopes.
    private static func isShareable(_ constant: Constant) -> Bool {
        switch constant {
        case .nil, .boolean, .integer, .longInteger, .string, .symbol, .keyword, .regex, .builtin: true
        case .float, .list, .map, .set, .function, .connector: false
        }
    }

    private mutating func declare(
        _ closure: Closure,
        scope: Int,
        selfGlobal: String?,
        at range: SourceRange
    ) throws(CompilationError) -> Int {
        let inner = closure.globals.isEmpty ? scope : self.makeScope(closure.globals, parent: scope)
        var captured: [Int?] = []
        for value in closure.captured {
            captured.append(try self.constant(value, scope: inner, at: range))
        }
        precondition(
            captured.count == closure.lambda.captured.count,
            "a closure must have a value for each captured variable"
        )
        return self.declare(closure.lambda, captured: captured, scope: inner, selfGlobal: selfGlobal)
    }

    /// Creates a closure object without captured values.
    mutating func makeClosureValue(_ function: Int, named name: String? = nil) throws(CompilationError) -> Value {
        let text = try name.map { name throws(CompilationError) in try self.makeText(.string, Array(name.utf8)) }
        let made = self.parts.memory.withArena {
            Value.closure(of: UInt32(function), named: text ?? .nil, capturing: 0, in: &$0)
        }
        guard let made else { throw Self.memoryExhausted }
        return made
    }

    /// Returns the constant pool index of the named global, or nil if its definition is unknown at compile time.
    mutating func global(_ name: String, scope: Int, at range: SourceRange) throws(CompilationError) -> Int? {
        var current: Int? = scope
        while let index = current {
            if let known = self.scopes[index].compiled[name] { return known }
            if let constant = self.scopes[index].constants?[name] {
                return try self.compileGlobal(name, constant, scope: index, at: range)
            }
            current = self.scopes[index].parent
        }
        return nil
    }

    private mutating func compileGlobal(
        _ name: String,
        _ constant: Constant,
        scope: Int,
        at range: SourceRange
    ) throws(CompilationError) -> Int {
        guard case .function(let closure) = constant else {
            let index = try self.constant(constant, scope: scope, at: range)
            self.scopes[scope].compiled[name] = index
            return index
        }
        let number = try self.declare(closure, scope: scope, selfGlobal: name, at: range)
        let index = self.addConstant(
            try self.makeClosureValue(number, named: self.name(of: closure) ?? name),
            source: constant
        )
        self.constantFunctions[index] = number
        self.scopes[scope].compiled[name] = index
        return index
    }

    /// Returns the name under which a function without captures was defined.
    ///
    /// The function keeps that name when it is nested in another value or bound to an alias.
    private func name(of closure: Closure) -> String? {
        closure.captured.isEmpty ? self.functionNames[closure.lambda.range] : nil
    }

    /// Adds functions that are looked up by name, with the globals that they use.
    ///
    /// Call this before adding any other function.
    package mutating func add(named globals: [String: Constant]) throws(CompilationError) {
        let names = globals.keys.sorted()
        for name in names {
            guard case .function(let closure) = globals[name], closure.captured.isEmpty,
                self.functionNames[closure.lambda.range] == nil || name == closure.lambda.name
            else { continue }
            self.functionNames[closure.lambda.range] = name
        }
        let scope = self.makeScope(globals)
        for name in names {
            guard let index = try self.global(name, scope: scope, at: FunctionBuilder.nowhere) else { continue }
            self.parts.namedFunctions[name] = self.parts.constants[index]
        }
        try self.compilePending()
    }

    mutating func slot(of name: String) -> Int {
        if let known = self.globalSlots[name] { return known }
        let slot = self.globalSlots.count
        self.globalSlots[name] = slot
        self.parts.globalTexts.append((try? self.makeText(.string, Array(name.utf8))) ?? .nil)
        return slot
    }

    private mutating func makeValue(
        _ constant: Constant,
        scope: Int,
        at range: SourceRange
    ) throws(CompilationError) -> Value {
        switch constant {
        case .nil: return .nil
        case .boolean(let value): return Value(value)
        case .integer(let value): return Value(value)
        case .longInteger(let digits): return try self.makeText(.longInteger, Array(digits.utf8))
        case .float(let value): return Value(value)
        case .string(let bytes): return try self.makeText(.string, bytes)
        case .symbol(let name): return try self.makeText(.symbol, Array(name.utf8))
        case .keyword(let name): return try self.makeText(.keyword, Array(name.utf8))
        case .regex(let pattern): return try self.makeRegex(pattern, at: range)
        case .list(let elements): return try self.makeElements(.list, elements, scope: scope, at: range)
        case .set(let elements): return try self.makeElements(.set, elements, scope: scope, at: range)
        case .map(let entries):
            let flat = entries.flatMap { [$0.key, $0.value] }
            return try self.makeElements(.map, flat, scope: scope, at: range)
        case .builtin(let builtin): return Value(.builtin, bits: UInt64(builtin.rawValue))
        case .function:
            let index = try self.constant(constant, scope: scope, at: range)
            return self.parts.constants[index]
        case .connector(let call) where call.name == TableDefinition.constructor:
            return Value(.handle, bits: UInt64(self.table(call)))
        case .connector(let call):
            if let form = DataForm(rawValue: call.name) { return Value(form, handle: try self.reference(form, call)) }
            throw CompilationError(
                "connector-in-function",
                "\(call.name) cannot be used inside a function",
                help: "pass it to a job as :input or :output",
                at: range
            )
        }
    }

    /// Returns the index of the given lookup table, adding it if necessary.
    ///
    /// Equal tables share an index.
    private mutating func table(_ call: ConnectorCall) -> Int {
        if let known = self.parts.tables.firstIndex(of: call) { return known }
        self.parts.tables.append(call)
        return self.parts.tables.count - 1
    }

    private mutating func reference(_ form: DataForm, _ call: ConnectorCall) throws(CompilationError) -> Int {
        let reference: DataReference
        do throws(EvaluationError) { reference = try DataReference(form, call) } catch {
            throw CompilationError("option-value", error.code.message, help: "", at: call.range)
        }
        if reference.isEventual { self.parts.isRepeatable = false }
        if let known = self.parts.references.firstIndex(of: reference) { return known }
        self.parts.references.append(reference)
        self.parts.referenceCalls.append(call)
        return self.parts.references.count - 1
    }

    private func makeText(_ tag: Value.Tag, _ text: [UInt8]) throws(CompilationError) -> Value {
        let made = self.parts.memory.withArena { arena in
            unsafe text.withUnsafeBufferPointer { buffer -> Value? in
                guard let start = buffer.baseAddress else { return arena.makeText(tag, utf8: "") }
                return unsafe arena.makeText(tag, copying: Bytes(start: start, count: buffer.count))
            }
        }
        guard let made else { throw Self.memoryExhausted }
        return made
    }

    private mutating func makeElements(
        _ tag: Value.Tag,
        _ constants: [Constant],
        scope: Int,
        at range: SourceRange
    ) throws(CompilationError) -> Value {
        var values: [Value] = []
        for (index, constant) in constants.enumerated() {
            let value = try self.makeValue(constant, scope: scope, at: range)
            let isKey = tag == .set || (tag == .map && index % 2 == 0)
            values.append(isKey ? self.normalised(key: value) : value)
        }
        let made = self.parts.memory.withArena { arena -> Value? in
            guard let elements = arena.makeElements(values.count) else { return nil }
            for index in 0..<values.count { elements[index] = values[index] }
            return arena.indexed(Value(tag, of: elements))
        }
        guard let made else { throw Self.memoryExhausted }
        return made
    }

    private func normalised(key: Value) -> Value {
        self.parts.memory.withArena { arena in
            var walk = ValueWalk()
            // A key that cannot be normalised is rejected when it is used.
            return (try? key.normalisedKey(in: &arena, walk: &walk)) ?? key
        }
    }

    private mutating func makeRegex(_ pattern: String, at range: SourceRange) throws(CompilationError) -> Value {
        let bytes = Array(pattern.utf8)
        let expression: RegularExpression
        do throws(RegularExpressionError) {
            expression = try RegularExpression(pattern: bytes)
        } catch {
            throw CompilationError(
                "bad-regex",
                "invalid regular expression: \(error.message), at byte \(error.offset)",
                help: "to match + * ? ( ) [ or . literally, put a backslash before it",
                at: range
            )
        }
        let text = try self.makeText(.string, bytes)
        let index = self.parts.regexes.count
        self.parts.regexes.append(expression)
        let byteClass = RegexByteClass(pattern: bytes)
        let made = self.parts.memory.withArena { arena -> Value? in
            guard let space = unsafe arena.allocate(MemoryLayout<RegexRecord>.stride) else { return nil }
            var table: UnsafePointer<weir_byte_class>? = nil
            if let byteClass {
                guard let members = unsafe arena.allocate(MemoryLayout<weir_byte_class>.stride) else { return nil }
                let bound = unsafe members.bindMemory(to: weir_byte_class.self, capacity: 1)
                unsafe bound.initialize(to: byteClass.members.table)
                unsafe table = UnsafePointer(bound)
            }
            let record = unsafe RegexRecord(
                index: index,
                pattern: text.text.start,
                patternCount: bytes.count,
                byteClass: table,
                isRepeated: byteClass?.isRepeated ?? false
            )
            unsafe space.storeBytes(of: record, as: RegexRecord.self)
            return Value(.regex, bits: UInt64(UInt(bitPattern: space)))
        }
        guard let made else { throw Self.memoryExhausted }
        return made
    }
}
