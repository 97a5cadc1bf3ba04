import FluentSyntax

/// A map function's statically inferred access pattern for its records.
///
/// This determines whether a line that contains an array is treated as one list or as several records.
package enum RecordUse: Sendable {
    /// The function reads fields by name and never accesses elements.
    case fields
    /// The function iterates over the record or accesses its elements.
    case elements
    /// Neither access pattern was detected.
    case unknown

    package init(_ map: WholeMap) {
        var finder = RecordUseFinder()
        finder.visit(map.closure.lambda.body, of: [map.record], globals: map.closure.globals, depth: 0)
        self = finder.readsElements ? .elements : finder.readsFields ? .fields : .unknown
    }
}

private struct RecordUseFinder {
    private(set) var readsFields = false
    private(set) var readsElements = false

    /// The least depth at which the uses of each parameter were analysed, so that recursion is followed only once.
    private var depths: [Parameter: Int] = [:]

    private struct Parameter: Hashable {
        let function: SourceRange
        let variable: Variable
    }

    /// The maximum call depth that the analysis follows.
    private static let depthLimit = 8

    /// Visits an expression.
    ///
    /// `names` contains the variables that are bound to the record.
    mutating func visit(
        _ expression: Expression,
        of names: Set<Variable>,
        globals: [String: Constant],
        depth: Int
    ) {
        var names = names
        switch expression.kind {
        case .builtin(let builtin, let arguments): self.note(builtin, arguments, names)
        case .forEach(_, let sequence, _, _):
            self.readsElements = self.readsElements || Self.isRecord(sequence, names)
        case .call(let function, let arguments):
            for index in arguments.indices where Self.isRecord(arguments[index], names) {
                self.follow(function, argument: index, globals: globals, depth: depth)
            }
        case .let(let bindings, _):
            for binding in bindings where Self.isRecord(binding.value, names) { names.insert(binding.variable) }
        case .match(let subject, let clauses) where Self.isRecord(subject, names):
            for clause in clauses { self.note(clause.pattern, &names) }
        default: break
        }
        expression.forEachChild { self.visit($0, of: names, globals: globals, depth: depth) }
    }

    private static func isRecord(_ expression: Expression, _ names: Set<Variable>) -> Bool {
        if case .variable(let variable) = expression.kind { names.contains(variable) } else { false }
    }

    private mutating func note(_ builtin: Builtin, _ arguments: [Expression], _ names: Set<Variable>) {
        guard arguments.contains(where: { Self.isRecord($0, names) }) else { return }
        switch builtin {
        case .get where Self.isRecord(arguments[0], names):
            guard case .constant(let key) = arguments[1].kind else { return }
            if case .integer = key { self.readsElements = true } else { self.readsFields = true }
        case .getIn, .assoc, .dissoc, .update, .keys, .vals, .merge, .assocIn, .updateIn, .selectKeys:
            self.readsFields = true
        case .isList, .isEmpty, .count, .first, .rest, .last, .nth, .take, .drop, .concat, .append, .cons, .conj,
            .reverse, .sort, .sortBy, .distinct, .map, .filter, .reduce, .fold, .flatMap, .groupBy, .zip, .any, .all,
            .forEachCall, .apply, .sum, .min, .max, .mean, .countDistinct, .quantile, .set, .join, .second,
            .frequencies, .mapIndexed, .partition, .partitionAll, .partitionBy, .takeWhile, .dropWhile, .maxBy, .minBy,
            .standardDeviation, .variance:
            self.readsElements = true
        default: break
        }
    }

    private mutating func note(_ pattern: Pattern, _ names: inout Set<Variable>) {
        switch pattern {
        case .list, .message: self.readsElements = true
        case .map: self.readsFields = true
        case .binding(let variable): names.insert(variable)
        case .guarded(let inner, _): self.note(inner, &names)
        case .any, .constant: break
        }
    }

    /// Analyses a function that receives the record as an argument.
    private mutating func follow(
        _ function: Expression,
        argument: Int,
        globals: [String: Constant],
        depth: Int
    ) {
        guard depth < Self.depthLimit else { return }
        switch function.kind {
        case .constant(.keyword): self.readsFields = self.readsFields || argument == 0
        case .lambda(let lambda): self.follow(lambda, argument, globals, depth)
        case .constant(.function(let closure)): self.follow(closure, argument, globals, depth)
        case .global(let name):
            if case .function(let closure) = globals[name] { self.follow(closure, argument, globals, depth) }
        default: break
        }
    }

    private mutating func follow(_ closure: Closure, _ argument: Int, _ globals: [String: Constant], _ depth: Int) {
        self.follow(closure.lambda, argument, closure.globals.isEmpty ? globals : closure.globals, depth)
    }

    private mutating func follow(_ lambda: Lambda, _ argument: Int, _ globals: [String: Constant], _ depth: Int) {
        guard argument < lambda.parameters.count else { return }
        let parameter = Parameter(function: lambda.range, variable: lambda.parameters[argument])
        guard depth < self.depths[parameter] ?? .max else { return }
        self.depths[parameter] = depth
        self.visit(lambda.body, of: [lambda.parameters[argument]], globals: globals, depth: depth + 1)
    }
}
