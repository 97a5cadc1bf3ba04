/// A builder for a column, which copies string data so that it does not retain any input buffers.
///
/// Only one thread may use a builder. Do not append to a copy of a builder.
package struct ColumnBuilder {
    package let storage: Storage
    package private(set) var count = 0
    private var capacity: Int
    private var values: Buffer
    private var nulls: Buffer?
    private var arena = TextArena()

    package init(_ storage: Storage, capacity: Int = 0) {
        self.storage = storage
        self.capacity = capacity
        self.values = Buffer(byteCount: capacity * storage.width)
    }

    /// A snapshot of the rows appended so far, which is unaffected by later appends.
    package var column: Column {
        Column(self.storage, count: self.count, values: self.values, nulls: self.nulls, owners: self.arena.blocks)
    }

    /// The allocated memory in bytes.
    package var byteCount: Int { self.values.byteCount + (self.nulls?.byteCount ?? 0) + self.arena.byteCount }

    /// Appends the selected rows of a column, or all of its rows.
    package mutating func append(_ column: Column, _ selection: Selection? = nil) {
        precondition(column.storage == self.storage, "all columns added to a builder must have the same storage type")
        let added = selection?.count ?? column.count
        self.reserve(self.count + added)
        self.copy(column.values, width: self.storage.width, selection, count: added, to: self.values)
        if let from = column.nulls {
            let nulls = self.nulls ?? Buffer(byteCount: self.capacity, isZeroed: true)
            self.nulls = nulls
            self.copy(from, width: 1, selection, count: added, to: nulls)
        }
        if self.storage == .bytes { self.copyText(self.count..<self.count + added) }
        self.count += added
    }

    private mutating func copyText(_ rows: Range<Int>) {
        let texts: Cells<TextView> = self.values.cells()
        for row in rows where !texts[row].isInline {
            texts.prefetchText(after: row, below: rows.upperBound)
            texts[row].tail = self.arena.store(outOfLine: texts[row])
        }
    }

    private func copy(_ from: Buffer, width: Int, _ selection: Selection?, count: Int, to: Buffer) {
        if let selection {
            Column.gather(from, width: width, selection, into: to, at: self.count)
        } else {
            unsafe (to.base + self.count * width).copyMemory(from: from.base, byteCount: count * width)
        }
    }

    private mutating func reserve(_ needed: Int) {
        guard needed > self.capacity else { return }
        self.capacity = max(needed, 2 * self.capacity)
        let values = Buffer(byteCount: self.capacity * self.storage.width)
        unsafe values.base.copyMemory(from: self.values.base, byteCount: self.count * self.storage.width)
        self.values = values
        guard let old = self.nulls else { return }
        let nulls = Buffer(byteCount: self.capacity, isZeroed: true)
        unsafe nulls.base.copyMemory(from: old.base, byteCount: self.count)
        self.nulls = nulls
    }
}

/// A builder for a column batch, which copies string data.
package struct BatchBuilder {
    private var builders: [ColumnBuilder]
    package private(set) var count = 0
    package private(set) var byteCount: Int

    package init(_ storages: [Storage], capacity: Int = 0) {
        self.builders = storages.map { ColumnBuilder($0, capacity: capacity) }
        self.byteCount = self.builders.reduce(0) { $0 + $1.byteCount }
    }

    /// The rows appended so far, which may be more than ``ColumnBatch/rowLimit``.
    package var batch: ColumnBatch { ColumnBatch(self.builders.map(\.column), count: self.count) }

    /// Appends the selected rows of a batch, or all of its rows.
    package mutating func append(_ batch: ColumnBatch, _ selection: Selection? = nil) {
        // A span lends each column, whose copy would cost more than the few rows of one partition.
        let columns: Span<Column> = batch.columns.span
        self.byteCount = 0
        for index in self.builders.indices {
            self.builders[index].append(columns[index], selection)
            self.byteCount += self.builders[index].byteCount
        }
        self.count += selection?.count ?? batch.count
    }
}
