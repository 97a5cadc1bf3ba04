package import Columns
package import Expressions

extension Expression {
    static func equal(_ left: Expression, _ right: Expression) -> Expression {
        Expression(.compare(.equal), [left, right], type: .boolean)
    }

    static func same(_ left: Expression, _ right: Expression) -> Expression {
        Expression(.isSame, [left, right], type: .boolean)
    }

    static func bigint(_ value: Int) -> Expression { .literal(.int64(Int64(value)), .bigint) }

    func replacing(_ columns: [Int: PlanColumn]) -> Expression {
        self.replacingColumns { id, _ in columns[id]?.expression }
    }

    package func replacing(_ values: [Int: Expression]) -> Expression { self.replacingColumns { id, _ in values[id] } }

    package func readsOnly(_ ids: Set<Int>) -> Bool {
        !self.contains { $0.columnID.map { !ids.contains($0) } ?? false }
    }

    package func readsAny(_ ids: Set<Int>) -> Bool { self.contains { $0.columnID.map(ids.contains) ?? false } }

    package var nodeCount: Int { self.arguments.reduce(1) { $0 + $1.nodeCount } }

    /// Functions that fail only for an invalid constant or an oversized result.
    private static let tolerantFunctions: Set<String> = [
        "like", "ilike", "substring", "substr", "date_part", "date_trunc", "||", "concat", "upper", "lower", "abs",
        "negate",
        "round",
    ]

    /// Whether the expression must be evaluated only for the same rows as in the original query.
    ///
    /// This is true if it is volatile or can fail on ordinary values, as a division or a cast from text can. Arithmetic
    /// that can fail only by overflowing is treated as safe, because it could otherwise never be used in a join key.
    package var needsGuard: Bool { self.needsGuard(exceptForMatches: false) }

    /// Returns ``needsGuard``, optionally ignoring that a match can need too much backtracking.
    func needsGuard(exceptForMatches: Bool) -> Bool {
        self.isVolatile
            || self.contains { node in
                switch node.kind {
                case .call where exceptForMatches && node.isConstantMatch: return false
                case .call(let name) where Self.tolerantFunctions.contains(name): return false
                // A value that does not match its nested type is invalid input, so it may cause the scan to fail even
                // if its row would be filtered out.
                case .call where node.isNestedRead: return false
                case .external: return true
                case .cast, .call, .arithmetic(.divide), .arithmetic(.remainder):
                    var alone = node
                    alone.arguments = node.arguments.map { $0.literalValue == nil ? .column(0, $0.type) : $0 }
                    return alone.canFail
                default: return false
                }
            }
    }

    /// Whether this is a test with a constant regular expression, which often protects a cast.
    package var isConstantMatch: Bool {
        guard case .call(let name) = self.kind, ["~", "regexp_matches", "similar_to"].contains(name) else {
            return false
        }
        return self.type == .boolean && self.arguments.dropFirst().allSatisfy { $0.literalValue != nil }
    }

    /// Returns whether the expression is NULL whenever all of the given columns are NULL.
    func isNull(ifNull ids: Set<Int>) -> Bool {
        switch self.kind {
        case .column(let id): ids.contains(id)
        case .literal(let value): value == .null
        case .inList: self.arguments[0].isNull(ifNull: ids)
        case .and, .or, .coalesce: self.arguments.allSatisfy { $0.isNull(ifNull: ids) }
        default: self.isStrict && self.arguments.contains { $0.isNull(ifNull: ids) }
        }
    }

    /// Returns whether the condition is null-rejecting, meaning that it cannot be true if all of the given columns are
    /// NULL.
    func rejectsNulls(in ids: Set<Int>) -> Bool {
        switch self.kind {
        case .and: self.arguments.contains { $0.rejectsNulls(in: ids) }
        case .or: self.arguments.allSatisfy { $0.rejectsNulls(in: ids) }
        case .not where self.arguments[0].kind == .isNull: self.arguments[0].arguments[0].isNull(ifNull: ids)
        default: self.isNull(ifNull: ids)
        }
    }

    /// Returns whether the expression is never NULL, given a set of non-nullable columns.
    package func isNeverNull(given ids: Set<Int>) -> Bool {
        switch self.kind {
        case .column(let id): ids.contains(id)
        case .literal(let value): value != .null
        case .isNull, .isSame: true
        case .coalesce: self.arguments.contains { $0.isNeverNull(given: ids) }
        case .and, .or, .not, .compare, .inList, .arithmetic: self.arguments.allSatisfy { $0.isNeverNull(given: ids) }
        case .cast(let isLenient):
            !isLenient && self.arguments[0].type != .json && self.arguments[0].isNeverNull(given: ids)
        case .conditional, .call, .external: false
        }
    }

    /// Extracts an equi-join key pair from an equality in which one operand reads only `left` and the other only
    /// `right`.
    package func keyPair(left: Set<Int>, right: Set<Int>) -> (left: Expression, right: Expression)? {
        // Equal intervals, such as 1 month and 30 days, may differ in their stored form.
        guard self.kind == .compare(.equal) || self.kind == .isSame, self.arguments[0].type != .interval,
            !self.isVolatile
        else { return nil }
        for (first, second) in [(self.arguments[0], self.arguments[1]), (self.arguments[1], self.arguments[0])]
        where first.readsOnly(left) && first.readsAny(left) && second.readsOnly(right) && second.readsAny(right) {
            return (first, second)
        }
        return nil
    }

    /// The two column IDs if this is an equality between columns, and equal values of their type have identical
    /// representations.
    package var equatedColumns: (Int, Int)? {
        guard self.kind == .compare(.equal), let left = self.arguments[0].columnID,
            let right = self.arguments[1].columnID,
            left != right, self.arguments[0].type == self.arguments[1].type,
            ![.double, .interval].contains(self.arguments[0].type)
        else { return nil }
        return (left, right)
    }

    var disjuncts: [Expression] { self.kind == .or ? self.arguments.flatMap(\.disjuncts) : [self] }

    /// The conjuncts of a condition, after pushing negations inwards and factoring out terms common to all branches of
    /// an `OR`.
    package var simplifiedConjuncts: [Expression] {
        self.conjuncts.flatMap { conjunct -> [Expression] in
            switch conjunct.kind {
            case .not: conjunct.arguments[0].negatedConjuncts ?? [conjunct]
            case .or: conjunct.factored
            default: [conjunct]
            }
        }
    }

    private var negatedConjuncts: [Expression]? {
        switch self.kind {
        case .not: self.arguments[0].simplifiedConjuncts
        case .or: self.arguments.flatMap(\.negated.simplifiedConjuncts)
        case .compare(let comparison):
            [Expression(.compare(comparison.negated), self.arguments, type: .boolean, at: self.range)]
        default: nil
        }
    }

    private var factored: [Expression] {
        let branches = self.disjuncts.map(\.conjuncts)
        var common = Set(branches[0].filter { !$0.needsGuard })
        for branch in branches.dropFirst() where !common.isEmpty { common.formIntersection(branch) }
        guard !common.isEmpty else { return [self.asInList ?? self] }
        let rests = branches.map { $0.filter { !common.contains($0) } }
        let shared = branches[0].filter(common.contains)
        return rests.contains(where: \.isEmpty) ? shared : shared + [.any(rests.map(Expression.all))]
    }

    /// The equivalent `IN` list, if this is an `OR` of equalities between one expression and literals.
    private var asInList: Expression? {
        let branches = self.disjuncts
        guard let subject = branches[0].arguments.first, !subject.isVolatile,
            branches.allSatisfy({ branch in
                branch.kind == .compare(.equal) && branch.arguments[0] == subject
                    && branch.arguments[1].literalValue != nil
                    && branch.arguments[1].type == subject.type
            })
        else { return nil }
        return Expression(.inList, [subject] + branches.map { $0.arguments[1] }, type: .boolean, at: self.range)
    }

    /// Derives a weaker condition from an `OR` that reads only the given columns.
    ///
    /// Returns nil unless every branch implies such a condition.
    func weakened(to ids: Set<Int>) -> Expression? {
        guard self.kind == .or, self.readsAny(ids), !self.readsOnly(ids) else { return nil }
        var branches: [Expression] = []
        for branch in self.disjuncts {
            let parts = branch.conjuncts.filter { $0.readsOnly(ids) && !$0.needsGuard }
            guard !parts.isEmpty else { return nil }
            branches.append(.all(parts))
        }
        return .all(Expression.any(branches.withoutDuplicates).simplifiedConjuncts)
    }

    /// The parts of this expression if it compares a column with a literal, normalised so that the column is on the
    /// left.
    package var columnComparison: (column: Int, comparison: Comparison, value: Scalar)? {
        guard case .compare(let comparison) = self.kind,
            self.arguments[0].type.storage == self.arguments[1].type.storage
        else { return nil }
        if let column = self.arguments[0].columnID, let value = self.arguments[1].literalValue {
            return (column, comparison, value)
        }
        guard let column = self.arguments[1].columnID, let value = self.arguments[0].literalValue else { return nil }
        return (column, comparison.mirrored, value)
    }
}

extension [Expression] {
    /// The expressions in order, with duplicates removed unless they are volatile.
    var withoutDuplicates: [Expression] {
        guard self.count > 1 else { return self }
        var seen: Set<Expression> = []
        return self.filter { seen.insert($0).inserted || $0.isVolatile }
    }

    /// Removes the expressions that satisfy the predicate, and returns them.
    mutating func extract(where predicate: (Expression) -> Bool) -> [Expression] {
        var (taken, kept) = ([Expression](), [Expression]())
        for expression in self {
            if predicate(expression) { taken.append(expression) } else { kept.append(expression) }
        }
        self = kept
        return taken
    }
}

extension AggregateCall {
    static let countRows = AggregateCall("count", [], type: .bigint)

    /// Returns an expression for the call's result, given a column that holds the result or is NULL if the input was
    /// empty.
    func result(from column: PlanColumn) -> Expression {
        guard self.resultOfNoRows != .null else { return column.expression }
        return Expression(.coalesce, [column.expression, .literal(self.resultOfNoRows, self.type)], type: self.type)
    }
}
