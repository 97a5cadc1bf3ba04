package import Columns
internal import CoreTypes
internal import Expressions
internal import Locks
internal import QueryPlan
internal import SQLBinder
internal import TableFormats

/// A printer that shows the result of a streaming query continuously while the query runs.
///
/// An append-only result is printed row by row. An updating result is either redrawn in place on a terminal or printed
/// as a changelog whose first column is `op`.
///
/// Isolation: any thread.
package final class StreamResult: Sendable {
    /// The maximum number of distinct rows in a result that is redrawn in place.
    ///
    /// All of these rows are kept in memory.
    private static let shownRowLimit = 200_000

    private let fields: [Field]
    /// The sort keys for redrawn rows, which refer to columns by index.
    private let order: [SortKey]
    private let updates: Bool
    private let output: ResultOutput
    private let printer: ResultPrinter
    private let isRedrawn: Bool
    private let state = Mutex(State())

    private struct State {
        /// The multiplicity of each row.
        var counts: [ResultRow: Int64] = [:]
        /// The most recently rendered lines, or nil if the rows have changed since.
        var drawing: (size: ResultScreen.Size, lines: [String])?
    }

    init(_ query: BoundQuery, updates: Bool, to output: ResultOutput, formats: FormatCatalog) throws(QueryError) {
        let fields = query.fields
        self.fields = fields
        self.order = Self.order(of: query.plan) + fields.indices.map { SortKey(.column($0, fields[$0].type)) }
        self.updates = updates
        self.output = output
        self.isRedrawn = updates && output.format == .table && output.screen != nil
        let printed = updates && !self.isRedrawn ? [Field("op", .text)] + fields : fields
        let trimmed = query.trimmedColumns.map { $0 + printed.count - fields.count }
        self.printer = try ResultPrinter(
            printed,
            trimming: trimmed,
            to: output,
            formats: formats,
            isLive: !self.isRedrawn
        )
        if self.isRedrawn { output.screen?.show { [weak self] in self?.lines($0) ?? [] } }
    }

    /// Returns the leading keys of the outermost `ORDER BY` that are columns of the result.
    private static func order(of query: LogicalPlan) -> [SortKey] {
        var (plan, outputs) = (query, query.columns.map(\.expression))
        while true {
            switch plan.operation {
            case .limit: break
            case .project(let values), .extend(let values):
                let defined = Dictionary(zip(plan.columns.suffix(values.count).map(\.id), values)) { first, _ in first }
                outputs = outputs.map { $0.columnID.flatMap { defined[$0] } ?? $0 }
            case .sort(let keys):
                return keys.prefix { outputs.contains($0.expression) }.map { key in
                    var key = key
                    key.expression = .column(outputs.firstIndex(of: key.expression) ?? 0, key.expression.type)
                    return key
                }
            default: return []
            }
            plan = plan.input
        }
    }

    /// Accepts rows with their weights.
    ///
    /// If `weights` is nil, each row is added once.
    package func show(_ rows: ColumnBatch, weights: Column?) throws(QueryError) {
        guard self.updates else { return try self.printer.show(rows) }
        let counts = (0..<rows.count).map { weights?.int64s[$0] ?? 1 }
        guard !self.isRedrawn else { return try self.apply(rows, counts) }
        try Self.repeating(counts) { picked throws(QueryError) in
            let signs = Column(.bytes, picked.map { .text(counts[$0] > 0 ? "+" : "-") })
            try self.printer.show(ColumnBatch([signs] + rows.gathered(Selection(picked)).columns, count: picked.count))
        }
    }

    /// Passes row indexes to `body` in batches.
    ///
    /// Each index is repeated as many times as the absolute value of its count.
    private static func repeating(_ counts: [Int64], _ body: ([Int]) throws(QueryError) -> Void) throws(QueryError) {
        var picked: [Int] = []
        for (row, count) in counts.enumerated() {
            for _ in 0..<count.magnitude {
                picked.append(row)
                if picked.count == ColumnBatch.rowLimit { try body(exchange(&picked, with: [])) }
            }
        }
        if !picked.isEmpty { try body(picked) }
    }

    private func apply(_ rows: ColumnBatch, _ counts: [Int64]) throws(QueryError) {
        let size = self.state.withLock { state in
            for (index, change) in counts.enumerated() {
                let row = ResultRow(values: rows.columns.map { $0[index] })
                let count = state.counts[row, default: 0] &+ change
                state.counts[row] = count == 0 ? nil : count
            }
            state.drawing = nil
            return state.counts.count
        }
        guard size > Self.shownRowLimit else { return }
        throw QueryError(
            "limit-exceeded",
            "cannot redraw a result of more than \(Quantity.exact(Int64(Self.shownRowLimit))) rows",
            help: "add ORDER BY with a LIMIT, or use the format csv or json to print the changes"
        )
    }

    /// Returns the first rows as a table that fits the screen.
    private func lines(_ size: ResultScreen.Size) -> [String] {
        self.state.withLock { state in
            if let drawing = state.drawing, drawing.size == size { return drawing.lines }
            // The header takes two lines and the footer takes one.
            let limit = min(max(size.lineCount - 3, 1), ColumnBatch.rowLimit)
            var first: [ResultRow] = []
            for (row, count) in state.counts where count > 0 {
                guard first.count < limit || row.precedes(first[limit - 1], by: self.order) else { continue }
                let place = first.firstIndex { row.precedes($0, by: self.order) } ?? first.count
                first.insert(contentsOf: repeatElement(row, count: Int(min(count, Int64(limit)))), at: place)
                first.removeLast(max(first.count - limit, 0))
            }
            let total = state.counts.values.reduce(0) { $0 &+ max($1, 0) }
            let table = AlignedTable(self.output.localFields(self.fields), rowLimit: nil, widthLimit: size.columnCount)
            let footer =
                "\(Quantity.exact(total)) \(total == 1 ? "row" : "rows")" + (total > limit ? ", \(limit) shown" : "")
            guard let rows = try? self.output.localRows(self.batch(first), self.fields) else { return [] }
            let lines = table.lines(of: rows) + ["(\(footer))"]
            // A line that wraps would shift the rest of the display.
            state.drawing = (
                size,
                lines.map { String(decoding: TableCell($0).truncated(to: size.columnCount - 1).bytes, as: UTF8.self) }
            )
            return state.drawing?.lines ?? []
        }
    }

    private func batch(_ rows: [ResultRow]) -> ColumnBatch {
        let columns = self.fields.indices.map { index in
            Column(self.fields[index].type.storage, rows.map { $0.values[index] })
        }
        return ColumnBatch(columns, count: rows.count)
    }

    /// Removes the result from the screen.
    func hide() { if self.isRedrawn { self.output.screen?.show(nil) } }

    /// Completes the output.
    ///
    /// If the result was redrawn, its final state replaces the live display.
    func finish() throws(QueryError) {
        self.hide()
        let rows = self.state.withLock { $0.counts }.filter { $0.value > 0 }
            .sorted { $0.key.precedes($1.key, by: self.order) }
        try Self.repeating(rows.map(\.value)) { picked throws(QueryError) in
            try self.printer.show(self.batch(picked.map { rows[$0].key }))
        }
        try self.printer.finish()
    }
}

/// A terminal on which a result can be redrawn.
package protocol ResultScreen: Sendable {
    typealias Size = ResultScreenSize

    /// Sets or removes the function that returns the current lines, which the screen calls periodically.
    func show(_ lines: (@Sendable (Size) -> [String])?)
}

/// The space that a result may occupy on a ``ResultScreen``.
package struct ResultScreenSize: Hashable, Sendable {
    let lineCount: Int
    let columnCount: Int

    package init(lineCount: Int, columnCount: Int) {
        self.lineCount = lineCount
        self.columnCount = columnCount
    }
}

/// The values of a row.
///
/// Unlike a floating-point comparison, equality treats NaN as equal to itself.
private struct ResultRow: Hashable {
    let values: [Scalar]

    private var identity: [Scalar] {
        self.values.map { if case .double(let value) = $0 { .int64(Int64(bitPattern: value.bitPattern)) } else { $0 } }
    }

    static func == (left: ResultRow, right: ResultRow) -> Bool { left.identity == right.identity }

    func hash(into hasher: inout Hasher) { hasher.combine(self.identity) }

    func precedes(_ other: ResultRow, by order: [SortKey]) -> Bool {
        for key in order {
            let (first, second) = (
                self.values[key.expression.columnID ?? 0], other.values[key.expression.columnID ?? 0]
            )
            if (first == .null) != (second == .null) { return (first == .null) == key.areNullsFirst }
            if Self.precedes(first, second) { return !key.isDescending }
            if Self.precedes(second, first) { return key.isDescending }
        }
        return false
    }

    private static func precedes(_ left: Scalar, _ right: Scalar) -> Bool {
        switch (left, right) {
        case (.boolean(let left), .boolean(let right)): !left && right
        case (.int64(let left), .int64(let right)): left < right
        case (.int128(let left), .int128(let right)): left < right
        case (.double(let left), .double(let right)): left < right || (right.isNaN && !left.isNaN)
        case (.bytes(let left), .bytes(let right)): left.lexicographicallyPrecedes(right)
        default: false
        }
    }
}
