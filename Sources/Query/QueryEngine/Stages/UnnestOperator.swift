package import Columns
package import Expressions

/// An operator that outputs one row for each element of an array, with selected input columns, the element and its
/// position.
package final class UnnestOperator: BatchConsumer {
    /// The amount of repeated text, in bytes, at which an output batch is emitted.
    ///
    /// It is limited because the consumer may copy each repetition.
    private static let repeatedBytesLimit = 4 << 20

    /// An output batch that is being filled.
    private struct Pending {
        var parents = Selection(capacity: ColumnBatch.rowLimit)
        var elements = Column(.bytes, count: ColumnBatch.rowLimit)
        var positions = Column(.int64, count: ColumnBatch.rowLimit)
        var repeatedBytes = 0

        var isFull: Bool {
            self.parents.count == ColumnBatch.rowLimit || self.repeatedBytes >= UnnestOperator.repeatedBytesLimit
        }

        /// Appends an output row for an array element.
        ///
        /// Position 0 denotes the placeholder row for an empty array.
        mutating func append(_ element: Bytes?, position: Int64, parent: Int) {
            let index = self.parents.count
            self.parents.count += 1
            self.parents.rows[index] = UInt32(parent)
            self.positions.int64s[index] = position
            if position == 0 { Self.setNull(index, in: &self.positions) }
            if let element, element[0] != UInt8(ascii: "n") {
                self.elements.texts[index] = TextView(padded: element)
            } else {
                self.elements.texts[index] = TextView()
                Self.setNull(index, in: &self.elements)
            }
        }

        private static func setNull(_ row: Int, in column: inout Column) {
            if column.nulls == nil { column.nulls = Buffer(byteCount: column.count, isZeroed: true) }
            column.nullFlags?[row] = 1
        }
    }

    private let array: Evaluator
    private let range: Range<Int>?
    private let keepsEmpty: Bool
    private let output: [Int]
    private let context: OperatorContext
    private let next: any BatchConsumer

    package init(
        _ array: Expression,
        keepsEmpty: Bool,
        output: [Int],
        _ context: OperatorContext,
        next: any BatchConsumer
    ) throws(QueryError) {
        self.array = try Evaluator([array])
        self.range = array.range
        self.keepsEmpty = keepsEmpty
        self.output = output
        self.context = context
        self.next = next
    }

    package var isSatisfied: Bool { self.next.isSatisfied }

    package func consume(_ batch: ColumnBatch) throws(QueryError) {
        let (arrays, kept) = (try self.array.evaluate(batch)[0], batch.selecting(columns: self.output))
        defer { withExtendedLifetime(arrays) {} }
        let repeated = kept.columns.filter { $0.storage == .bytes }.map(\.texts)
        var pending = Pending()
        for row in 0..<batch.count {
            var elements = try self.elements(of: arrays, at: row)
            let rowBytes = repeated.reduce(0) { $0 + $1[row].count }
            var position: Int64 = 0
            while true {
                let element = elements?.next()
                guard element != nil || (position == 0 && self.keepsEmpty) else { break }
                position += 1
                pending.append(element, position: element == nil ? 0 : position, parent: row)
                pending.repeatedBytes += rowBytes
                guard pending.isFull else { continue }
                try self.emit(pending, kept, owners: arrays.owners)
                guard !self.next.isSatisfied else { return }
                pending = Pending()
            }
        }
        if pending.parents.count > 0 { try self.emit(pending, kept, owners: arrays.owners) }
    }

    /// Returns the elements of the array in the given row, or nil if it is SQL NULL or JSON `null`.
    private func elements(of arrays: Column, at row: Int) throws(QueryError) -> JSONElements? {
        let text = arrays.texts.bytes(at: row)
        if let elements = JSONElements(text) { return elements }
        if arrays.isNull(row) || TextCursor(trimming: text).next == UInt8(ascii: "n") { return nil }
        let help = "exclude such rows with WHERE json_typeof(…) = 'array'"
        var error = QueryError("invalid-value", "cannot unnest \(text.quoted): it is not an array", help: help)
        (error.range, error.row) = (self.range, row)
        throw error
    }

    private func emit(_ pending: Pending, _ kept: ColumnBatch, owners: [Buffer]) throws(QueryError) {
        try self.context.checkCancellation()
        let count = pending.parents.count
        var (elements, positions) = (pending.elements, pending.positions)
        (elements.count, elements.owners, positions.count) = (count, owners, count)
        try self.next.consume(
            ColumnBatch(kept.gathered(pending.parents).columns + [elements, positions], count: count)
        )
    }

    package func flush() throws(QueryError) { try self.next.flush() }
}
