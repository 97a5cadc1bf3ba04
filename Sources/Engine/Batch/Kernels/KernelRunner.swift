internal import CKernels

/// An executor that runs a ``KernelPlan`` over blocks.
///
/// It splits rows, computes columns batch by batch, and emits the selected rows.
///
/// Kernels are an optimistic path. A row that they cannot handle (a case conversion of non-ASCII text, an overflow, an
/// index out of range) *bails*: the kernels emit nothing more for its record, and the register machine processes the
/// whole record, so that values and errors are the same as without kernels. The machine emits pairs in the same order,
/// so the pairs that earlier batches of the block emitted for that record are skipped.
@safe
struct KernelRunner: ~Copyable {
    let plan: KernelPlan
    private var scanner: TokenScanner
    var element: TextColumn
    private let rows: UnsafeMutablePointer<UInt32>
    var pool: ColumnPool
    private let identity: UnsafeMutablePointer<UInt32>
    var bindings: [KernelBound]
    var lowered = CaseCopy()
    var raised = CaseCopy()

    /// The buffers that back the strings built for this batch.
    var texts: [BuiltText] = []
    var buffers = TextBuffers()

    /// The byte offset of each row's string within a column of inline keys.
    let keyStarts: UnsafeMutablePointer<UInt32>
    let decimals = ShortDecimals()

    var block: UnsafePointer<UInt8>
    var blockCount = 0
    var blockIsASCII = true

    /// Whether any row of this block may fall back to the register machine.
    ///
    /// If none can, there is no need to track which record each row belongs to.
    private var mayBail = false

    /// One flag per row of the batch, which is 1 if the row must fall back to the register machine.
    private let bailed: UnsafeMutablePointer<UInt8>
    private var hasBailed = false
    var emits: [KernelEmit] = []

    /// The last record of the previous batch, the number of pairs it has emitted, and whether it fell back to the
    /// register machine.
    private var openRow: UInt32 = .max
    private var openEmits = 0
    private var openHasBailed = false

    static let batchCount = 1_024

    init(_ plan: KernelPlan) {
        self.plan = plan
        self.scanner = TokenScanner(separators: plan.shape.separators, emptyPieces: plan.shape.emptyPieces)
        self.element = TextColumn(capacity: Self.batchCount)
        self.pool = ColumnPool(rowCount: Self.batchCount)
        unsafe self.rows = .allocate(capacity: Self.batchCount)
        unsafe self.rows.initialize(repeating: 0, count: Self.batchCount)
        unsafe self.identity = .allocate(capacity: Self.batchCount)
        for row in 0..<Self.batchCount { unsafe (self.identity + row).initialize(to: UInt32(row)) }
        unsafe self.keyStarts = .allocate(capacity: Self.batchCount)
        for row in 0..<Self.batchCount {
            unsafe (self.keyStarts + row).initialize(to: UInt32(row * MemoryLayout<KeyWords>.stride))
        }
        unsafe self.bailed = .allocate(capacity: Self.batchCount)
        unsafe self.bailed.initialize(repeating: 0, count: Self.batchCount)
        self.bindings = Array(repeating: .none, count: plan.boundCount)
        unsafe self.block = UnsafePointer(bitPattern: 16).unsafelyUnwrapped
    }

    deinit {
        unsafe self.rows.deallocate()
        unsafe self.identity.deallocate()
        unsafe self.keyStarts.deallocate()
        unsafe self.bailed.deallocate()
    }

    mutating func begin(_ base: UnsafePointer<UInt8>, count: Int, hasCarriageReturns: Bool) {
        unsafe self.block = base
        self.blockCount = count
        self.blockIsASCII = unsafe weir_is_ascii(base, count) != 0
        self.mayBail = self.plan.canBail && (self.plan.canBailInASCII || !self.blockIsASCII)
        self.lowered.beginBlock()
        self.raised.beginBlock()
        self.openRow = .max
        self.openEmits = 0
        self.openHasBailed = false
        unsafe self.scanner.begin(base, count: count, hasCarriageReturns: hasCarriageReturns)
    }

    /// Computes the next batch, or returns false at the end of the block.
    ///
    /// Afterwards ``emits`` holds the pairs to emit, and ``takeBailedRecords()`` returns the records that fall back to
    /// the register machine.
    mutating func nextBatch() -> Bool {
        let rows = unsafe self.mayBail ? self.rows : nil
        guard unsafe self.scanner.fill(&self.element, rows: rows) else { return false }
        self.pool.beginBatch()
        self.buffers.beginBatch()
        self.texts.removeAll(keepingCapacity: true)
        self.emits.removeAll(keepingCapacity: true)
        self.hasBailed = false
        var all = unsafe Selection(rows: self.identity, count: self.element.count)
        if self.mayBail { self.deselectOpenRecord(&all) }
        self.run(self.plan.effects, all)
        return true
    }

    /// Deselects the remaining tokens of a record that fell back to the register machine in an earlier batch, because
    /// the machine has already processed the whole record.
    private mutating func deselectOpenRecord(_ selection: inout Selection) {
        unsafe self.bailed.update(repeating: 0, count: self.element.count)
        guard self.openHasBailed else { return }
        let kept = unsafe self.pool.takeOffsets()
        var count = 0
        for row in 0..<self.element.count where unsafe self.rows[row] != self.openRow {
            unsafe kept[count] = UInt32(row)
            count += 1
        }
        unsafe selection = Selection(rows: kept, count: count)
    }

    @inline(__always)
    mutating func bail(_ row: Int) {
        precondition(self.mayBail, "a row needed the register machine although the plan rules that out")
        unsafe self.bailed[row] = 1
        self.hasBailed = true
    }

    /// Returns the records in this batch that fall back to the register machine, each with the number of pairs already
    /// emitted for it.
    ///
    /// The records are in ascending order. Their rows are removed from ``emits``.
    mutating func takeBailedRecords() -> [(row: UInt32, emitted: Int)] {
        guard self.mayBail else { return [] }
        var records: [(row: UInt32, emitted: Int)] = []
        if self.hasBailed {
            for row in 0..<self.element.count where unsafe self.bailed[row] != 0 {
                let record = unsafe self.rows[row]
                if records.last?.row != record {
                    records.append((record, record == self.openRow ? self.openEmits : 0))
                }
            }
            self.leaveOut(records)
        }
        self.noteOpenRecord(records)
        return records
    }

    private mutating func leaveOut(_ records: [(row: UInt32, emitted: Int)]) {
        for index in self.emits.indices {
            let old = self.emits[index].selection
            var kept = unsafe Selection(rows: self.pool.takeOffsets(), count: 0)
            var next = 0
            for position in 0..<old.count {
                let record = unsafe self.rows[old[position]]
                while next < records.count, records[next].row < record { next += 1 }
                if next < records.count, records[next].row == record { continue }
                unsafe kept.rows[kept.count] = UInt32(old[position])
                kept.count += 1
            }
            self.emits[index].selection = kept
        }
    }

    /// Remembers the last record of the batch, because its remaining tokens may be in the next batch.
    private mutating func noteOpenRecord(_ records: [(row: UInt32, emitted: Int)]) {
        guard self.element.count > 0 else { return }
        let last = unsafe self.rows[self.element.count - 1]
        if last != self.openRow {
            self.openRow = last
            self.openEmits = 0
            self.openHasBailed = false
        }
        self.openHasBailed = self.openHasBailed || records.contains { $0.row == last }
        for emit in self.emits {
            var position = emit.selection.count - 1
            while position >= 0, unsafe self.rows[emit.selection[position]] == last {
                self.openEmits += 1
                position -= 1
            }
        }
    }
}

/// The owner of a buffer of text that was built for a batch.
final class BuiltText {
    private let buffer: ByteBuffer

    init(_ buffer: consuming ByteBuffer) {
        self.buffer = buffer
    }
}

/// A column that is bound to a variable for the nested effects.
enum KernelBound {
    case none
    case text(TextReference)
    case integer(IntegerReference)
}

/// One `emit` form, evaluated for each selected row of a batch.
struct KernelEmit {
    enum Column {
        case text(TextReference)
        case integer(IntegerReference)
        case constant(Int64)
    }

    var selection: Selection
    let key: Column
    let value: Column
}

// MARK: - Effects

extension KernelRunner {
    private mutating func run(_ effects: [KernelEffect], _ selection: Selection) {
        guard selection.count > 0 else { return }
        for effect in effects {
            switch effect {
            case .emit(let key, let value):
                let key = self.column(key, selection)
                let value = self.column(value, selection)
                self.emits.append(KernelEmit(selection: selection, key: key, value: value))
            case .choose(let condition, let then, let otherwise):
                let flags = unsafe self.flags(condition, selection)
                self.run(then, unsafe self.select(selection, flags, isTrue: 1))
                if !otherwise.isEmpty { self.run(otherwise, unsafe self.select(selection, flags, isTrue: 0)) }
            case .bind(let number, let value, let inner):
                switch value {
                case .text(let text): self.bindings[number] = .text(self.text(text, selection))
                case .integer(let integer): self.bindings[number] = .integer(self.integer(integer, selection))
                }
                self.run(inner, selection)
            }
        }
    }

    private mutating func column(_ scalar: KernelScalar, _ selection: Selection) -> KernelEmit.Column {
        switch scalar {
        case .text(let text): .text(self.text(text, selection))
        case .integer(.constant(let value)): .constant(value)
        case .integer(let integer): .integer(self.integer(integer, selection))
        }
    }

    private mutating func select(
        _ selection: Selection,
        _ flags: UnsafeMutablePointer<UInt8>,
        isTrue: UInt8
    ) -> Selection {
        let kept = unsafe self.pool.takeOffsets()
        var count = 0
        for position in 0..<selection.count {
            let row = selection[position]
            unsafe kept[count] = UInt32(truncatingIfNeeded: row)
            count &+= unsafe flags[row] == isTrue ? 1 : 0
        }
        return unsafe Selection(rows: kept, count: count)
    }
}
