internal import FluentSyntax
internal import JobPlan

/// A map function that only tests, selects and sets fields, in the form that ``LineKernel`` runs on JSON lines.
struct LineProgram: Sendable {
    /// The maximum number of fields that are read or set, which have the first registers.
    static let fieldLimit = 64

    /// The maximum number of constants and steps, which have the other registers.
    private static let valueLimit = 256

    enum Operation {
        case add, subtract, multiply, equal, less, lessOrEqual, not, isNil, and, or
        /// Drops the record unless the first operand is true.
        case require
    }

    struct Step {
        let operation: Operation
        let left: Int
        let right: Int
        let result: Int
    }

    /// A field of the output, and the register of its value.
    struct Entry {
        let name: String
        var register: Int
    }

    /// A map, which is either the input record with some fields set, or consists only of its entries.
    private struct Map {
        var isRecord: Bool
        var entries: [Entry] = []
    }

    private enum Operand {
        case register(Int)
        case map(Map)
    }

    /// The fields to extract, starting with the event time.
    private(set) var fields: [String]
    private(set) var constants: [(register: Int, value: Constant)] = []
    private(set) var steps: [Step] = []
    private(set) var registerCount = Self.fieldLimit
    private(set) var entries: [Entry] = []

    /// If the output has the fields of the input, the register of the field that each entry replaces if it exists.
    private(set) var replaced: [Int]?

    /// Translates a function of a record, or returns nil if it does anything else.
    init?(_ lambda: Lambda, timeField: [UInt8]) {
        self.fields = [String(decoding: timeField, as: UTF8.self)]
        guard lambda.parameters.count == 1,
            let output = self.emitted(by: lambda.body, [lambda.parameters[0]: .map(Map(isRecord: true))]),
            output.isRecord || !output.entries.isEmpty
        else { return nil }
        self.entries = output.entries
        if output.isRecord { self.replaced = output.entries.map { self.field($0.name) } }
        guard self.fields.count <= Self.fieldLimit, self.registerCount <= Self.fieldLimit + Self.valueLimit else {
            return nil
        }
    }

    private mutating func emitted(by body: Expression, _ variables: [Variable: Operand]) -> Map? {
        switch body.kind {
        case .builtin(.emit, let arguments) where arguments.count == 2:
            guard case .constant(.nil) = arguments[0].kind, case .map(let map) = self.operand(arguments[1], variables)
            else { return nil }
            return map
        case .if(let condition, let then, let otherwise):
            guard case .constant(.nil) = otherwise.kind, let test = self.register(condition, variables) else {
                return nil
            }
            _ = self.add(.require, test, test)
            return self.emitted(by: then, variables)
        case .let(let bindings, let body): return self.bind(bindings, variables).flatMap { self.emitted(by: body, $0) }
        default: return nil
        }
    }

    private mutating func bind(_ bindings: [Binding], _ outer: [Variable: Operand]) -> [Variable: Operand]? {
        var variables = outer
        for binding in bindings {
            guard let value = self.operand(binding.value, variables) else { return nil }
            variables[binding.variable] = value
        }
        return variables
    }

    private mutating func operand(_ value: Expression, _ variables: [Variable: Operand]) -> Operand? {
        switch value.kind {
        case .variable(let variable): return variables[variable]
        case .constant(let constant): return self.add(constant).map(Operand.register)
        case .let(let bindings, let body): return self.bind(bindings, variables).flatMap { self.operand(body, $0) }
        case .map(let entries):
            return self.setting(entries.flatMap { [$0.key, $0.value] }[...], in: Map(isRecord: false), variables)
        case .builtin(.assoc, let arguments) where arguments.count % 2 == 1:
            guard case .map(let map) = self.operand(arguments[0], variables) else { return nil }
            return self.setting(arguments.dropFirst(), in: map, variables)
        case .builtin(.get, let arguments) where arguments.count == 2:
            guard case .map(let map) = self.operand(arguments[0], variables),
                case .constant(.keyword(let name)) = arguments[1].kind
            else { return nil }
            let entry = map.entries.first { $0.name.utf8.elementsEqual(name.utf8) }
            return (entry?.register ?? (map.isRecord ? self.field(name) : nil)).map(Operand.register)
        case .builtin(let builtin, let arguments):
            return self.registers(arguments, variables).flatMap { self.call(builtin, $0) }.map(Operand.register)
        case .and(let parts), .or(let parts):
            guard let tests = self.registers(parts, variables), let first = tests.first else { return nil }
            let operation: Operation = if case .and = value.kind { .and } else { .or }
            return .register(tests.dropFirst().reduce(first) { self.add(operation, $0, $1) })
        default: return nil
        }
    }

    private mutating func register(_ value: Expression, _ variables: [Variable: Operand]) -> Int? {
        if case .register(let register) = self.operand(value, variables) { register } else { nil }
    }

    private mutating func registers(_ values: [Expression], _ variables: [Variable: Operand]) -> [Int]? {
        let registers = values.compactMap { self.register($0, variables) }
        return registers.count == values.count ? registers : nil
    }

    private mutating func setting(
        _ pairs: ArraySlice<Expression>,
        in map: Map,
        _ variables: [Variable: Operand]
    ) -> Operand? {
        var map = map
        for index in stride(from: pairs.startIndex, to: pairs.endIndex, by: 2) {
            guard case .constant(.keyword(let name)) = pairs[index].kind, map.entries.count < Self.fieldLimit,
                let register = self.register(pairs[index + 1], variables)
            else { return nil }
            if let known = map.entries.firstIndex(where: { $0.name.utf8.elementsEqual(name.utf8) }) {
                map.entries[known].register = register
            } else {
                map.entries.append(Entry(name: name, register: register))
            }
        }
        return .map(map)
    }

    private mutating func call(_ builtin: Builtin, _ operands: [Int]) -> Int? {
        guard let left = operands.first, let right = operands.last else { return nil }
        return switch (builtin, operands.count) {
        case (.add, 2): self.add(.add, left, right)
        case (.subtract, 2): self.add(.subtract, left, right)
        case (.multiply, 2): self.add(.multiply, left, right)
        case (.equal, 2): self.add(.equal, left, right)
        case (.notEqual, 2): self.call(.not, [self.add(.equal, left, right)])
        case (.less, 2): self.add(.less, left, right)
        case (.lessOrEqual, 2): self.add(.lessOrEqual, left, right)
        case (.greater, 2): self.add(.less, right, left)
        case (.greaterOrEqual, 2): self.add(.lessOrEqual, right, left)
        case (.not, 1): self.add(.not, left, left)
        case (.isNil, 1): self.add(.isNil, left, left)
        default: nil
        }
    }

    private mutating func field(_ name: String) -> Int {
        if let known = self.fields.firstIndex(where: { $0.utf8.elementsEqual(name.utf8) }) { return known }
        self.fields.append(name)
        return self.fields.count - 1
    }

    private mutating func add(_ operation: Operation, _ left: Int, _ right: Int) -> Int {
        self.steps.append(Step(operation: operation, left: left, right: right, result: self.registerCount))
        self.registerCount += 1
        return self.registerCount - 1
    }

    private mutating func add(_ constant: Constant) -> Int? {
        switch constant {
        case .nil, .boolean, .integer, .float: break
        case .string(let bytes) where String(validating: bytes, as: UTF8.self) != nil: break
        default: return nil
        }
        self.constants.append((self.registerCount, constant))
        self.registerCount += 1
        return self.registerCount - 1
    }
}
