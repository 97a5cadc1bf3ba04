import FluentSyntax

/// The statically inferred types of the keys and values that a map function emits.
package struct EmittedShapes: Sendable {
    /// The union of the shapes of all emitted keys, or unknown if they cannot be determined.
    package let key: ValueShape
    package let value: ValueShape

    package init(key: ValueShape, value: ValueShape) {
        self.key = key
        self.value = value
    }

    /// Analyses every `emit` in the map function.
    ///
    /// In the text format, a record is a string.
    package init(_ map: MapFunction, format: RecordFormat) {
        let closure = map.whole.closure
        var collector = EmissionCollector()
        if format == .text, let record = closure.lambda.parameters.last { collector.shapes[record] = .string }
        if map.whole.takesKey { collector.shapes[closure.lambda.parameters[0]] = .integer }
        collector.visit(closure.lambda.body)
        let helpers = closure.lambda.body.globalNames.isEmpty ? [] : closure.globals.values.flatMap(\.closures)
        let isHidden = (closure.captured.flatMap(\.closures) + helpers).contains { $0.lambda.body.emits }
        if isHidden || collector.keys.isEmpty {
            collector.keys.append(.unknown)
            collector.values.append(.unknown)
        }
        self.key = .any(of: collector.keys)
        self.value = .any(of: collector.values)
    }
}

/// A visitor that collects the shapes of a map function's emitted keys and values, tracking the shapes of its
/// variables.
private struct EmissionCollector {
    var shapes: [Variable: ValueShape] = [:]
    var keys: [ValueShape] = []
    var values: [ValueShape] = []

    mutating func visit(_ expression: Expression) {
        switch expression.kind {
        case .builtin(.emit, let arguments) where arguments.count == 2:
            self.keys.append(self.shape(of: arguments[0]))
            self.values.append(self.shape(of: arguments[1]))
        case .let(let bindings, let body):
            for binding in bindings {
                self.visit(binding.value)
                self.shapes[binding.variable] = self.shape(of: binding.value)
            }
            self.visit(body)
        case .forEach(let variable, let sequence, let body, _):
            self.visit(sequence)
            self.shapes[variable] = self.shape(of: sequence).element
            self.visit(body)
        default:
            var found = self
            expression.forEachChild { found.visit($0) }
            self = found
        }
    }

    /// Returns the shape of an expression's value, assuming that it does not fail.
    func shape(of expression: Expression) -> ValueShape {
        switch expression.kind {
        case .constant(let constant): constant.closures.isEmpty ? .constant(constant) : .unknown
        case .variable(let variable): self.shapes[variable] ?? .unknown
        case .let(let bindings, let body):
            self.shape(of: body, after: bindings)
        case .if(_, let then, let otherwise): .any(of: [self.shape(of: then), self.shape(of: otherwise)])
        case .sequence(let forms): forms.last.map { self.shape(of: $0) } ?? .unknown
        case .list(let elements): .tuple(elements.map { self.shape(of: $0) })
        case .map(let entries): self.shape(of: entries)
        case .builtin(let builtin, let arguments): self.shape(of: builtin, arguments.map { self.shape(of: $0) })
        default: .unknown
        }
    }

    private func shape(of body: Expression, after bindings: [Binding]) -> ValueShape {
        var inner = self
        for binding in bindings { inner.shapes[binding.variable] = inner.shape(of: binding.value) }
        return inner.shape(of: body)
    }

    private func shape(of entries: [MapEntry]) -> ValueShape {
        var found: [ValueShape.Entry] = []
        for entry in entries {
            guard let key = entry.key.constant else { return .unknown }
            found.append(ValueShape.Entry(key, self.shape(of: entry.value)))
        }
        return .map(found)
    }

    private func shape(of builtin: Builtin, _ arguments: [ValueShape]) -> ValueShape {
        switch builtin {
        case .count, .parseInt, .quotient, .remainder, .modulo, .hash, .now, .countDistinct, .addTime, .truncateTime:
            .integer
        case .parseFloat, .squareRoot: .float
        case .add, .subtract, .multiply, .increment, .decrement, .absolute:
            arguments.allSatisfy(\.isInteger) ? .integer : arguments.contains(.float) ? .float : .number
        case .divide, .floor, .ceiling, .round, .power, .sum, .mean: .number
        case .str, .lower, .upper, .trim, .replace, .join, .substring, .format, .toJSON, .formatTime, .name,
            .unicodeNormalize:
            .string
        case .equal, .notEqual, .less, .lessOrEqual, .greater, .greaterOrEqual, .not, .isNil, .isEmpty, .contains,
            .startsWith, .endsWith, .any, .all:
            .boolean
        case .split: .list(.string)
        case .list: .tuple(arguments)
        case .range: .list(.integer)
        case .first, .last, .nth: arguments.count <= 2 ? arguments.first?.element ?? .unknown : .unknown
        case .rest, .reverse, .sort, .distinct: arguments.last.map { .list($0.element) } ?? .unknown
        case .take, .drop, .filter: arguments.last.map { .list($0.element) } ?? .unknown
        default: .unknown
        }
    }
}

extension ValueShape {
    /// The element shape, if this shape describes a sequence.
    fileprivate var element: ValueShape {
        switch self {
        case .list(let element): element
        case .tuple(let shapes): shapes.isEmpty ? .unknown : .any(of: shapes)
        case .constant(.list(let elements)): elements.isEmpty ? .unknown : .any(of: elements.map { .constant($0) })
        case .constant, .integer, .float, .number, .string, .boolean, .map, .anyOf, .unknown: .unknown
        }
    }

    fileprivate var isInteger: Bool {
        if case .constant(.integer) = self { return true }
        return self == .integer
    }
}

extension Expression {
    fileprivate var emits: Bool {
        self.containsAny { if case .builtin(.emit, _) = $0.kind { true } else { false } }
    }
}
