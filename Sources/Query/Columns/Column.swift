/// The values of one column for consecutive rows.
///
/// The code that creates a column fills it, and the column is immutable after that. A NULL is stored as a zero value
/// (false, 0 or empty text), so kernels can process and hash it without a branch.
@usableFromInline
package struct Column: Sendable {
    @usableFromInline package let storage: Storage
    @usableFromInline package let values: Buffer

    /// The number of rows.
    ///
    /// Reducing the count truncates the column without copying it.
    @usableFromInline package var count: Int

    /// The null mask, with one byte per row (1 for NULL, otherwise 0), or nil if no row is NULL.
    @usableFromInline package var nulls: Buffer? { didSet { self.codes = nil } }

    /// The dictionary codes of the rows, if they are known.
    ///
    /// The values are complete without them, so any operator may ignore them. Assigning ``nulls`` removes them.
    package var codes: DictionaryCodes?

    /// The buffers that hold a text column's out-of-line strings.
    package var owners: [Buffer] = []

    /// Creates a column whose values are undefined until the caller has written them.
    package init(_ storage: Storage, count: Int) {
        self.init(storage, count: count, values: Buffer(byteCount: count * storage.width))
    }

    package init(_ storage: Storage, count: Int, values: Buffer, nulls: Buffer? = nil, owners: [Buffer] = []) {
        self.storage = storage
        self.count = count
        self.values = values
        self.nulls = nulls
        self.owners = owners
    }

    /// Creates a column from scalars, which must be NULL or match the given storage type.
    package init(_ storage: Storage, _ scalars: [Scalar]) {
        self.init(
            storage,
            count: scalars.count,
            values: Buffer(byteCount: scalars.count * storage.width, isZeroed: true)
        )
        if scalars.contains(.null) { self.nulls = Buffer(byteCount: scalars.count, isZeroed: true) }
        var arena = TextArena()
        for (row, scalar) in scalars.enumerated() {
            switch (scalar, storage) {
            case (.null, _): self.nullFlags?[row] = 1
            case (.boolean(let value), .byte): self.flags[row] = value ? 1 : 0
            case (.int64(let value), .int64): self.int64s[row] = value
            case (.int128(let value), .int128): self.int128s[row] = value
            case (.double(let value), .double): self.doubles[row] = value
            case (.bytes(let bytes), .bytes):
                let space = arena.reserve(bytes.count)
                for (index, byte) in bytes.enumerated() { space[index] = byte }
                self.texts[row] = arena.commit(bytes.count)
            default: preconditionFailure("the scalar \(scalar) does not have the storage \(storage)")
            }
        }
        self.owners = arena.blocks
    }

    package init(_ storage: Storage, repeating scalar: Scalar, count: Int) {
        var rows = Selection(capacity: count)
        for index in 0..<count { rows.rows[index] = 0 }
        rows.count = count
        self = Column(storage, [scalar]).gathered(rows)
    }

    @inlinable package var flags: Cells<UInt8> { self.cells(.byte) }
    @inlinable package var int64s: Cells<Int64> { self.cells(.int64) }
    @inlinable package var int128s: Cells<Int128> { self.cells(.int128) }
    @inlinable package var doubles: Cells<Double> { self.cells(.double) }
    @inlinable package var texts: Cells<TextView> { self.cells(.bytes) }
    @inlinable package var nullFlags: Cells<UInt8>? { self.nulls?.cells() }

    @inlinable func cells<Element>(_ expected: Storage) -> Cells<Element> {
        precondition(self.storage == expected, "a column must be read with its own storage type")
        return self.values.cells()
    }

    @inlinable package func isNull(_ row: Int) -> Bool { self.nullFlags?[row] == 1 }

    /// Returns the value in one row.
    ///
    /// This is too slow for per-row loops.
    package subscript(row: Int) -> Scalar {
        guard !self.isNull(row) else { return .null }
        return switch self.storage {
        case .byte: .boolean(self.flags[row] != 0)
        case .int64: .int64(self.int64s[row])
        case .int128: .int128(self.int128s[row])
        case .double: .double(self.doubles[row])
        case .bytes: .bytes(self.texts.bytes(at: row).array)
        }
    }

    package var scalars: [Scalar] { (0..<self.count).map { self[$0] } }

    /// The size of the memory that the column retains, in bytes.
    package var byteCount: Int {
        let codeBytes = self.codes.map { $0.buffer.byteCount + $0.dictionary.values.values.byteCount } ?? 0
        return self.owners.reduce(self.values.byteCount + (self.nulls?.byteCount ?? 0) + codeBytes) {
            $0 + $1.byteCount
        }
    }

    /// The total length of the values that are not stored inline.
    package var outOfLineByteCount: Int {
        guard self.storage == .bytes else { return 0 }
        let texts = self.texts
        var total = 0
        // A mask avoids a branch that mixed lengths would make unpredictable.
        for row in 0..<self.count { total &+= texts[row].count & ((TextView.inlineLimit &- texts[row].count) &>> 63) }
        return total
    }

    /// Sets the null flags of a newly computed column, and zeroes the value of each NULL row.
    package mutating func setNulls(_ nulls: Buffer?) {
        self.nulls = nulls
        guard let flags = self.nullFlags else { return }
        switch self.storage.width {
        case 1: Self.clear(self.values.cells(UInt8.self), to: 0, flags, self.count)
        case 8: Self.clear(self.values.cells(UInt64.self), to: 0, flags, self.count)
        default: Self.clear(self.values.cells(TextView.self), to: TextView(), flags, self.count)
        }
    }

    private static func clear<Element>(_ cells: Cells<Element>, to zero: Element, _ flags: Cells<UInt8>, _ count: Int) {
        for row in 0..<count { cells[row] = flags[row] == 0 ? cells[row] : zero }
    }

    /// Returns the union of the given columns' null masks.
    package static func nulls(inAnyOf columns: [Column]) -> Buffer? {
        let masks = columns.compactMap(\.nulls)
        guard masks.count > 1 else { return masks.first }
        let count = columns[0].count
        let result = Buffer(byteCount: count, isZeroed: true)
        let to = result.cells(UInt8.self)
        for column in columns {
            guard let from = column.nullFlags else { continue }
            for row in 0..<count { to[row] |= from[row] }
        }
        return result
    }
}

extension Column {
    /// Gathers the selected rows into a new column, without copying string data.
    package func gathered(_ selection: Selection) -> Column {
        var result = Column(self.storage, count: selection.count)
        result.owners = self.owners
        Self.gather(self.values, width: self.storage.width, selection, into: result.values, at: 0)
        if let nulls = self.nulls {
            let gathered = Buffer(byteCount: selection.count)
            Self.gather(nulls, width: 1, selection, into: gathered, at: 0)
            result.nulls = gathered
        }
        result.codes = self.codes?.gathered(selection)
        return result
    }

    /// Returns the selected rows, with NULL for each ``Selection/noRow``.
    package func gatheredOrNull(_ selection: Selection) -> Column {
        guard self.count > 0 else { return Column(self.storage, repeating: .null, count: selection.count) }
        var present = Selection(capacity: selection.count)
        let nulls = Buffer(byteCount: selection.count)
        let (from, to, flags) = (selection.rows, present.rows, nulls.cells(UInt8.self))
        var isAnyMissing = false
        for index in 0..<selection.count {
            let isMissing = from[index] == Selection.noRow
            to[index] = isMissing ? 0 : from[index]
            flags[index] = isMissing ? 1 : 0
            isAnyMissing = isAnyMissing || isMissing
        }
        present.count = selection.count
        var result = self.gathered(present)
        guard isAnyMissing else { return result }
        if let own = result.nullFlags { for index in 0..<selection.count { flags[index] |= own[index] } }
        result.setNulls(nulls)
        return result
    }

    /// Returns a range of rows as a new column, without copying string data.
    package subscript(rows: Range<Int>) -> Column {
        guard rows.lowerBound > 0 else {
            var prefix = self
            prefix.count = rows.count
            return prefix
        }
        var result = Column(self.storage, count: rows.count)
        let width = self.storage.width
        result.owners = self.owners
        unsafe result.values.base.copyMemory(
            from: self.values.base + rows.lowerBound * width,
            byteCount: rows.count * width
        )
        if let nulls = self.nulls {
            let copy = Buffer(byteCount: rows.count)
            unsafe copy.base.copyMemory(from: nulls.base + rows.lowerBound, byteCount: rows.count)
            result.nulls = copy
        }
        return result
    }

    static func gather(_ from: Buffer, width: Int, _ selection: Selection, into to: Buffer, at offset: Int) {
        switch width {
        case 1: self.gather(from.cells(UInt8.self), selection, to.cells(), offset)
        case 8: self.gather(from.cells(UInt64.self), selection, to.cells(), offset)
        default: self.gather(from.cells(TextView.self), selection, to.cells(), offset)
        }
    }

    private static func gather<Element>(
        _ from: Cells<Element>,
        _ selection: Selection,
        _ to: Cells<Element>,
        _ offset: Int
    ) {
        let rows = selection.rows
        for index in 0..<selection.count { to[offset &+ index] = from[Int(rows[index])] }
    }
}

/// A batch of rows, stored as columns of equal length.
///
/// A batch that is passed between operators has 1 to ``rowLimit`` rows. It may have no columns.
package struct ColumnBatch: Sendable {
    package static let rowLimit = 2_048

    package var columns: [Column]
    package let count: Int

    package init(_ columns: [Column], count: Int) {
        assert(columns.allSatisfy { $0.count == count })
        self.columns = columns
        self.count = count
    }

    package func gathered(_ selection: Selection) -> ColumnBatch {
        ColumnBatch(self.columns.map { $0.gathered(selection) }, count: selection.count)
    }

    package subscript(rows: Range<Int>) -> ColumnBatch { ColumnBatch(self.columns.map { $0[rows] }, count: rows.count) }

    /// Returns the columns at the given positions.
    package func selecting(columns positions: [Int]) -> ColumnBatch {
        ColumnBatch(positions.map { self.columns[$0] }, count: self.count)
    }

    /// The size of the memory that the batch retains, in bytes.
    package var byteCount: Int { self.columns.reduce(0) { $0 + $1.byteCount } }
}
