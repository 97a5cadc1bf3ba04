internal import Columns

/// The evaluation context for a batch: the active rows and the cached results of common subexpressions.
///
/// A frame for a subset of the rows gathers only the columns that its expressions read.
final class Frame {
    let count: Int
    private let batch: ColumnBatch

    /// The selected rows of the batch, or nil if all rows are selected.
    private let rows: Selection?

    /// Whether results are cached by dictionary code, which is false while the entries of a cache are computed.
    private let usesCodes: Bool
    private var results: [Int: Column] = [:]

    /// The cost of selecting a row and gathering its values, in the unit of ``Node/cost``.
    private static let gatheringCost = 6

    init(_ batch: ColumnBatch, rows: Selection? = nil, usesCodes: Bool = true) {
        self.usesCodes = usesCodes
        self.batch = batch
        self.rows = rows
        self.count = rows?.count ?? batch.count
    }

    /// Converts row numbers in this frame to row numbers in the batch.
    func batchRows(_ selection: Selection) -> Selection { self.rows?.selecting(selection) ?? selection }

    /// Returns a frame for a subset of this frame's rows, which must be distinct and in ascending order.
    func narrowed(to selection: Selection) -> Frame {
        selection.count == self.count
            ? self : Frame(self.batch, rows: self.batchRows(selection), usesCodes: self.usesCodes)
    }

    /// Returns whether to evaluate a node only on the `count` rows that need it.
    ///
    /// This is required if the node can fail, and is otherwise done only if it is cheaper.
    func isWorthNarrowing(for node: Node, to count: Int) -> Bool {
        count < self.count && (node.canFail || count * (node.cost + Self.gatheringCost) < self.count * node.cost)
    }

    /// Evaluates a node for each row.
    ///
    /// 128-bit decimals may be returned in 64-bit storage.
    func evaluate(_ node: Node) throws(QueryError) -> Column {
        if node.isShared, let result = self.results[node.id] { return result }
        if self.usesCodes, node.cache != nil, let result = try self.cached(node) { return result }
        let result: Column
        switch node.operation {
        case .literal(let value): return node.repeated(value, count: self.count)
        case .column(let position):
            guard let rows = self.rows else { return self.batch.columns[position] }
            result = self.batch.columns[position].gathered(rows)
        case .junction(let isOr): result = try self.junction(node.arguments, isOr: isOr)
        case .conditional: result = try self.conditional(node)
        case .coalesce: result = try self.coalesce(node)
        default:
            var arguments: [Column] = []
            arguments.reserveCapacity(node.arguments.count)
            for argument in node.arguments { arguments.append(try self.evaluate(argument)) }
            result = try self.apply(node, arguments)
        }
        if node.isShared { self.results[node.id] = result }
        return result
    }

    /// Evaluates a node once for each distinct code, or returns nil if its column has no useful codes.
    @inline(never) private func cached(_ node: Node) throws(QueryError) -> Column? {
        guard let cache = node.cache, let codes = self.batch.columns[cache.position].codes else { return nil }
        guard node.cost >= CodeCache.callCost || codes.dictionary.values.count <= CodeCache.smallEntryLimit else {
            return nil
        }
        let all = Selection(codes.buffer, count: self.batch.count)
        let result = try cache.results(for: self.rows.map(all.selecting) ?? all, in: codes.dictionary) {
            rows throws(QueryError) in
            try Frame(self.batch, rows: self.batchRows(rows), usesCodes: false).evaluate(node)
        }
        if node.isShared { self.results[node.id] = result }
        return result
    }

    @inline(never) private func apply(_ node: Node, _ arguments: [Column]) throws(QueryError) -> Column {
        defer { withExtendedLifetime(arguments) {} }
        do {
            switch node.operation {
            case .not: return arguments[0].negated
            case .isNull:
                let flags = arguments[0].nulls ?? Buffer(byteCount: self.count, isZeroed: true)
                return Column(.byte, count: self.count, values: flags)
            case .compare(let comparison):
                return ComparisonKernel.compare(comparison, arguments[0], arguments[1], node.arguments[0].type)
            case .compareWith(let comparison, let value):
                return ComparisonKernel.compare(comparison, arguments[0], value)
            case .isSame: return ComparisonKernel.isSame(arguments[0], arguments[1], node.arguments[0].type)
            case .inList(let set): return set.contains(arguments[0])
            case .arithmetic(let kernel): return try kernel.run(arguments[0], arguments[1])
            case .cast(let kernel): return try kernel.run(arguments[0])
            case .call(let call): return try call.run(arguments, count: self.count)
            case .external(let kernel):
                let columns = zip(arguments, node.arguments).map { $0.stored(as: $1.type) }
                return try kernel(ColumnBatch(columns, count: self.count))
            case .literal, .column, .junction, .conditional, .coalesce: preconditionFailure("the node has no kernel")
            }
        } catch {
            var error = error
            error.range = node.range
            if let rows = self.rows, let row = error.row { error.row = Int(rows.rows[row]) }
            throw error
        }
    }

    @inline(never) private func junction(_ arguments: [Node], isOr: Bool) throws(QueryError) -> Column {
        let count = self.count
        var result = Column(.byte, count: count, values: Buffer(byteCount: count, isZeroed: true))
        var nulls: Buffer?
        let decided = result.flags
        let flip: UInt8 = isOr ? 0 : 1
        for argument in arguments {
            let openCount = count - result.trueCount
            guard openCount > 0 else { break }
            var value: Column
            if self.isWorthNarrowing(for: argument, to: openCount) {
                let open = result.rows(where: false)
                value = Column(.byte, count: count, values: Buffer(byteCount: count, isZeroed: true))
                value.scatter(try self.narrowed(to: open).evaluate(argument), to: open)
            } else {
                value = try self.evaluate(argument)
            }
            let flags = value.flags
            if let unknown = value.nullFlags {
                let buffer = nulls ?? Buffer(byteCount: count, isZeroed: true)
                let seen = buffer.cells(UInt8.self)
                nulls = buffer
                for row in 0..<count { seen[row] |= unknown[row] }
                for row in 0..<count { decided[row] |= (flags[row] ^ flip) & ~unknown[row] }
            } else {
                for row in 0..<count { decided[row] |= flags[row] ^ flip }
            }
            withExtendedLifetime(value) {}
        }
        if let seen = nulls?.cells(UInt8.self) { for row in 0..<count { seen[row] &= ~decided[row] } }
        for row in 0..<count { decided[row] ^= flip }
        result.setNulls(nulls)
        return result
    }

    @inline(never) private func conditional(_ node: Node) throws(QueryError) -> Column {
        var parts: [(rows: Selection, values: Column)] = []
        var (open, frame): (Selection?, Frame) = (nil, self)
        for position in stride(from: 0, to: node.arguments.count - 1, by: 2) where frame.count > 0 {
            let condition = try frame.evaluate(node.arguments[position])
            let taken = condition.rows(where: true)
            guard taken.count > 0 else { continue }
            let values = try frame.narrowed(to: taken).evaluate(node.arguments[position + 1])
            parts.append((open?.selecting(taken) ?? taken, values))
            let rest = condition.rows(where: false)
            (open, frame) = (open?.selecting(rest) ?? rest, frame.narrowed(to: rest))
        }
        if frame.count > 0 {
            let values = try frame.evaluate(node.arguments[node.arguments.count - 1])
            guard let open else { return values }
            parts.append((open, values))
        }
        return Column(merging: parts, count: self.count, node.type)
    }

    @inline(never) private func coalesce(_ node: Node) throws(QueryError) -> Column {
        var parts: [(rows: Selection, values: Column)] = []
        var (open, frame) = (Selection(range: 0..<self.count), self)
        for argument in node.arguments {
            // Rows that are NULL here are overwritten by a later argument.
            let values = try frame.evaluate(argument)
            parts.append((open, values))
            guard let nulls = values.nulls else { break }
            let rest = Column(.byte, count: values.count, values: nulls).rows(where: true)
            guard rest.count > 0 else { break }
            (open, frame) = (open.selecting(rest), frame.narrowed(to: rest))
        }
        return Column(merging: parts, count: self.count, node.type)
    }
}
