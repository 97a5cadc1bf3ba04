internal import Columns

/// A node of a compiled expression.
///
/// Identical subexpressions share one node.
final class Node {
    enum Operation {
        case column(Int)
        case literal(Scalar)
        case junction(isOr: Bool)
        case not
        case isNull
        case conditional
        case coalesce
        case compare(Expression.Comparison)
        /// A comparison of the node's single argument with a 64-bit constant.
        case compareWith(Expression.Comparison, Scalar)
        case isSame
        case inList(ValueSet)
        case arithmetic(ArithmeticKernel)
        case cast(CastKernel)
        case call(FunctionCall)
        case external(ExternalFunction.Kernel)
    }

    /// The input that determines a node's result.
    enum Dependency: Equatable {
        case nothing
        case column(Int, isText: Bool)
        case row
    }

    let id: Int
    let operation: Operation
    let arguments: [Node]
    let type: SQLType
    let range: Range<Int>?
    let canFail: Bool
    let dependency: Dependency

    /// The cache for a node that depends on one column and costs more than a lookup.
    var cache: CodeCache?

    /// The estimated cost per row, relative to a vectorised comparison.
    let cost: Int

    /// Whether the node occurs more than once, so that its result is cached for the current batch.
    var isShared = false

    /// Whether this literal's constant column is cached across batches.
    var keepsColumn = false
    private var keptColumn: Column?

    private static let costLimit = 1_000

    init(id: Int, _ operation: Operation, _ arguments: [Node], _ expression: Expression) {
        self.id = id
        self.operation = operation
        self.arguments = arguments
        self.type = expression.type
        self.range = expression.range
        self.canFail = arguments.contains { $0.canFail } || expression.canFailItself
        if case .column(let position) = operation {
            self.dependency = .column(position, isText: expression.type.storage == .bytes)
        } else {
            self.dependency = arguments.reduce(expression.isPureItself ? Dependency.nothing : .row) {
                $0 == .nothing ? $1.dependency : $1.dependency == .nothing || $1.dependency == $0 ? $0 : .row
            }
        }
        let own =
            switch operation {
            case .column, .literal: 0
            case .call: 40
            case .external: 400
            case .cast, .conditional, .coalesce: 12
            case .inList: 6
            default: arguments.first?.type.storage.width == 16 ? 3 : 1
            }
        self.cost = min(arguments.reduce(own) { $0 + $1.cost }, Self.costLimit)
    }

    /// Returns a column that repeats a literal `count` times, using 64 bits for a decimal that fits.
    func repeated(_ value: Scalar, count: Int) -> Column {
        if let kept = self.keptColumn, kept.count >= count { return kept[0..<count] }
        let narrow = self.type.isDecimal ? value.narrowed : value
        let storage = self.type.isDecimal && (narrow != value || value == .null) ? .int64 : self.type.storage
        let column = Column(storage, repeating: narrow, count: count)
        if self.keepsColumn { self.keptColumn = column }
        return column
    }
}

/// An expression compiler that eliminates common subexpressions.
struct NodeCompiler {
    private struct Key: Hashable {
        let kind: Expression.Kind
        let type: SQLType
        let arguments: [Int]

        /// The sign of a double literal, stored separately because `==` treats 0.0 and -0.0 as equal.
        let isNegative: Bool
    }

    /// The maximum number of literals whose columns are cached, at up to 32 KiB each.
    ///
    /// The columns of any further literals are rebuilt for each batch.
    private static let keptLiteralLimit = 128

    /// The costs from which results are cached by dictionary code: any comparison of text, or otherwise a call.
    private static let cachedCosts = (text: 3, other: CodeCache.callCost)

    private let cacheBudget = CodeCache.Budget()
    private var nodes: [Key: Node] = [:]
    private var nodeCount = 0
    private var literalCount = 0

    mutating func compile(_ expression: Expression) throws(QueryError) -> Node {
        if expression.kind == .or, let list = Self.list(expression) { return try self.compile(list) }
        var arguments: [Node] = []
        for argument in expression.arguments.prefix(expression.kind == .inList ? 1 : .max) {
            arguments.append(try self.compile(argument))
        }
        return try self.observedNode(expression, arguments)
    }

    @inline(never)
    private mutating func observedNode(_ expression: Expression, _ arguments: [Node]) throws(QueryError) -> Node {
        let node = try self.node(expression, arguments)
        guard let observer = expression.observer else { return node }
        return try self.node(Expression(.external(observer), [expression], type: expression.type), [node])
    }

    @inline(never) private mutating func node(_ expression: Expression, _ arguments: [Node]) throws(QueryError) -> Node
    {
        let isNegative = if case .double(let value) = expression.literalValue { value.sign == .minus } else { false }
        let key = Key(
            kind: expression.kind,
            type: expression.type,
            arguments: arguments.map(\.id),
            isNegative: isNegative
        )
        if let node = self.nodes[key] {
            node.isShared = true
            return node
        }
        var arguments = arguments
        let operation = try Self.operation(expression, &arguments)
        let node = Node(id: self.nodeCount, operation, arguments, expression)
        self.nodeCount += 1
        if case .column(let position, let isText) = node.dependency, expression.kind != .isNull,
            node.cost >= (isText || node.type == .text ? Self.cachedCosts.text : Self.cachedCosts.other)
        {
            node.cache = CodeCache(position: position, node.type, self.cacheBudget)
        }
        for argument in arguments + [node] where !argument.keepsColumn && self.literalCount < Self.keptLiteralLimit {
            guard case .literal = argument.operation else { continue }
            argument.keepsColumn = true
            self.literalCount += 1
        }
        if expression.kind != .inList, !expression.isVolatileItself { self.nodes[key] = node }
        return node
    }

    private static func operation(
        _ expression: Expression,
        _ arguments: inout [Node]
    ) throws(QueryError) -> Node.Operation {
        let types = arguments.map(\.type)
        switch expression.kind {
        case .column(let position): return .column(position)
        case .literal(let value): return .literal(value)
        case .and, .or: return .junction(isOr: expression.kind == .or)
        case .not: return .not
        case .isNull: return .isNull
        case .isSame: return .isSame
        case .conditional: return .conditional
        case .coalesce: return .coalesce
        case .compare(let comparison):
            for side in [1, 0] {
                guard let value = expression.arguments[side].literalValue, value != .null else { continue }
                let other = arguments[1 - side]
                if types[0].storage == .int64 {
                    arguments = [other]
                    return .compareWith(side == 1 ? comparison : comparison.mirrored, value)
                } else if types[0].storage == .bytes, comparison == .equal || comparison == .notEqual {
                    arguments = [other]
                    return .inList(ValueSet([value], types[0], isNegated: comparison == .notEqual))
                }
            }
            return .compare(comparison)
        case .inList:
            let values = expression.arguments.dropFirst().compactMap(\.literalValue)
            precondition(values.count == expression.arguments.count - 1, "the items of an IN list must be literals")
            return .inList(ValueSet(values, types[0], isNegated: false))
        case .arithmetic(let operation):
            return .arithmetic(
                ArithmeticKernel(operation: operation, types: (types[0], types[1]), type: expression.type)
            )
        case .cast(let isLenient): return .cast(CastKernel(from: types[0], to: expression.type, isLenient: isLenient))
        case .external(let function):
            return expression.function.map { .call(FunctionCall($0, expression)) } ?? .external(function.makeKernel())
        case .call(let name):
            guard let function = expression.function else {
                throw QueryError("unknown-function", "there is no function \(name) for \(types)", at: expression.range)
            }
            return .call(FunctionCall(function, expression))
        }
    }

    /// Rewrites `x = a OR x = b` as `x IN (a, b)`.
    @inline(never) private static func list(_ alternatives: Expression) -> Expression? {
        guard let value = alternatives.arguments.first?.arguments.first, !value.isVolatile else { return nil }
        var arguments = [value]
        for test in alternatives.arguments {
            guard test.kind == .compare(.equal), test.arguments[1].literalValue != nil, test.arguments[0] == value
            else {
                return nil
            }
            arguments.append(test.arguments[1])
        }
        return Expression(.inList, arguments, type: .boolean, at: alternatives.range)
    }
}
