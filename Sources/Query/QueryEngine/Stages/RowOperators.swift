package import Columns
package import Expressions
package import QueryPlan

/// An operator that filters rows by its conditions, and outputs selected columns.
package final class FilterOperator: BatchConsumer {
    private let filter: RowFilter?
    private let output: [Int]
    private let next: any BatchConsumer
    package private(set) var filteredCount = 0

    package init(_ conditions: [Expression], output: [Int], next: any BatchConsumer) throws(QueryError) {
        self.filter = conditions.isEmpty ? nil : try RowFilter(conditions)
        self.output = output
        self.next = next
    }

    package var isSatisfied: Bool { self.next.isSatisfied }

    package func consume(_ batch: ColumnBatch) throws(QueryError) {
        let output = batch.selecting(columns: self.output)
        guard let rows = try self.filter?.select(batch), rows.count < batch.count else {
            return try self.next.consume(output)
        }
        self.filteredCount += batch.count - rows.count
        if rows.count > 0 { try self.next.consume(output.gathered(rows)) }
    }

    package func flush() throws(QueryError) { try self.next.flush() }
}

/// A projection operator that outputs one batch per expression list.
///
/// A plain projection has a single list.
package final class ProjectOperator: BatchConsumer {
    private let evaluators: [Evaluator]
    private let next: any BatchConsumer

    package init(_ lists: [[Expression]], next: any BatchConsumer) throws(QueryError) {
        self.evaluators = try lists.map { list throws(QueryError) in try Evaluator(list) }
        self.next = next
    }

    package var isSatisfied: Bool { self.next.isSatisfied }

    package func consume(_ batch: ColumnBatch) throws(QueryError) {
        for evaluator in self.evaluators {
            try self.next.consume(ColumnBatch(try evaluator.evaluate(batch), count: batch.count))
        }
    }

    package func flush() throws(QueryError) { try self.next.flush() }
}

/// An operator that applies an externally implemented row transform.
package final class TransformOperator: BatchConsumer {
    package let kernel: any RowTransformKernel
    private let arguments: Evaluator
    private let next: any BatchConsumer

    package init(
        _ code: any RowTransform,
        _ arguments: [Expression],
        _ context: OperatorContext,
        next: any BatchConsumer
    ) throws(QueryError) {
        self.kernel = try code.makeKernel(isCancelled: context.isCancelled)
        self.arguments = try Evaluator(arguments)
        self.next = next
    }

    package var isSatisfied: Bool { self.next.isSatisfied }

    package func consume(_ batch: ColumnBatch) throws(QueryError) {
        let input = ColumnBatch(try self.arguments.evaluate(batch), count: batch.count)
        try self.kernel.transform(input) { output throws(QueryError) in try self.next.consume(all: output) }
    }

    package func flush() throws(QueryError) { try self.next.flush() }
}

/// An operator that skips `offset` rows, and then passes on at most `count`.
final class LimitOperator: BatchConsumer {
    private let count: Int
    private let offset: Int
    private let next: any BatchConsumer
    private var skipped = 0
    private var passed = 0

    init(count: Int?, offset: Int, next: any BatchConsumer) {
        self.count = count ?? .max
        self.offset = offset
        self.next = next
    }

    var isSatisfied: Bool { self.passed >= self.count || self.next.isSatisfied }

    func consume(_ batch: ColumnBatch) throws(QueryError) {
        let start = min(self.offset - self.skipped, batch.count)
        let count = min(self.count - self.passed, batch.count - start)
        self.skipped += start
        self.passed += count
        if count > 0 { try self.next.consume(batch[start..<start + count]) }
    }

    func flush() throws(QueryError) { try self.next.flush() }

    /// Resets the limit, so that another `count` rows may pass.
    func restart() { self.passed = 0 }
}

/// A link between two operators that counts the rows passing through it.
final class OperatorLink: BatchConsumer {
    private let next: any BatchConsumer

    /// Whether the row index in a downstream error also identifies a row in the scan's current batch.
    private let keepsErrorRow: Bool
    var rowCount = 0

    init(to next: any BatchConsumer, keepsErrorRow: Bool) {
        self.next = next
        self.keepsErrorRow = keepsErrorRow
    }

    var isSatisfied: Bool { self.next.isSatisfied }

    func consume(_ batch: ColumnBatch) throws(QueryError) {
        self.rowCount += batch.count
        do {
            try self.next.consume(batch)
        } catch {
            var error = error
            if !self.keepsErrorRow { error.row = nil }
            throw error
        }
    }

    func flush() throws(QueryError) { try self.next.flush() }
}
