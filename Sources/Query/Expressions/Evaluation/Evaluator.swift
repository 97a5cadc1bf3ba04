package import Columns

/// A compiled list of expressions, which one thread evaluates on successive batches.
///
/// It reads only the columns that the expressions refer to, and computes common subexpressions once.
package final class Evaluator {
    private let roots: [Node]

    package init(_ expressions: [Expression]) throws(QueryError) {
        var compiler = NodeCompiler()
        var roots: [Node] = []
        for expression in expressions { roots.append(try compiler.compile(expression)) }
        self.roots = roots
    }

    /// Evaluates the expressions and returns one column for each, in the standard storage for its type.
    package func evaluate(_ batch: ColumnBatch) throws(QueryError) -> [Column] {
        var columns = try self.evaluateNarrow(batch)
        for index in columns.indices { columns[index] = columns[index].stored(as: self.roots[index].type) }
        return columns
    }

    /// Evaluates the expressions and returns one column for each.
    ///
    /// Unlike `evaluate`, it may return 128-bit decimals in 64-bit storage.
    package func evaluateNarrow(_ batch: ColumnBatch) throws(QueryError) -> [Column] {
        guard batch.count > 0 else { return self.roots.map { Column($0.type.storage, count: 0) } }
        let frame = Frame(batch)
        var columns: [Column] = []
        columns.reserveCapacity(self.roots.count)
        for root in self.roots { columns.append(try frame.evaluate(root)) }
        return columns
    }
}

/// A compiled list of conditions, which one thread applies to successive batches.
///
/// A condition that can fail is evaluated only for the rows that satisfy all earlier conditions.
package final class RowFilter {
    private let conditions: [Node]

    package init(_ conditions: [Expression]) throws(QueryError) {
        var compiler = NodeCompiler()
        var nodes: [Node] = []
        for condition in conditions.flatMap(\.conjuncts) { nodes.append(try compiler.compile(condition)) }
        self.conditions = nodes
    }

    /// Returns the rows for which every condition is true, in ascending order.
    package func select(_ batch: ColumnBatch) throws(QueryError) -> Selection {
        guard let first = self.conditions.first, batch.count > 0 else { return Selection(range: 0..<batch.count) }
        var frame = Frame(batch)
        var passed = try frame.evaluate(first)
        for condition in self.conditions.dropFirst() {
            let count = passed.trueCount
            guard count > 0 else { return Selection(capacity: 0) }
            if frame.isWorthNarrowing(for: condition, to: count) {
                frame = frame.narrowed(to: passed.rows(where: true))
                passed = try frame.evaluate(condition)
            } else {
                passed = Self.both(passed, try frame.evaluate(condition))
            }
        }
        return frame.batchRows(passed.rows(where: true))
    }

    private static func both(_ left: Column, _ right: Column) -> Column {
        let result = Column(.byte, count: left.count)
        let (first, second, flags) = (left.flags, right.flags, result.flags)
        for row in 0..<left.count { flags[row] = first[row] & second[row] }
        return result
    }
}
