internal import FluentSyntax

/// The virtual machine host for a stream's map function.
///
/// It collects the emitted key-value pairs in one buffer per column.
struct StreamMapHost: ~Copyable, RecordHost {
    /// The keys and the values of the first column.
    var pairs: PairBuffer

    /// The values of the remaining columns.
    private(set) var columns: [ColumnBuffer] = []
    private var mark: PairBuffer.Mark

    /// The number of key-value pairs to buffer before they are aggregated as a batch.
    static let drainCount = 128

    /// The per-record context, such as lookup tables and side outputs, that user functions can access.
    let context: RecordContext

    /// The maximum number of bytes that one record may emit.
    private let recordBytesLimit: Int
    private let formatsRecords: Bool

    /// Whether the current record exceeded `recordBytesLimit`, even if the program caught the error.
    private(set) var hasEmittedTooMuch = false

    init(columnCount: Int, recordBytesLimit: Int, formatsRecords: Bool = false, context: RecordContext) {
        self.formatsRecords = formatsRecords
        self.context = context
        // With several columns, each emitted list must be unpacked, so the virtual machine may not append pairs
        // directly.
        self.pairs = PairBuffer(directLimit: columnCount > 1 ? 0 : Self.drainCount - 1)
        self.mark = self.pairs.mark
        for _ in 1..<max(columnCount, 2) where columnCount > 1 { self.columns.append(ColumnBuffer()) }
        self.recordBytesLimit = recordBytesLimit
    }

    var pairCursor: PairCursorReference? {
        self.columns.isEmpty ? unsafe PairCursorReference(self.pairs.cursor) : nil
    }

    mutating func beginRecord() { self.hasEmittedTooMuch = false }

    mutating func emit(key: Value, value: Value) throws(EvaluationError) {
        do {
            if self.columns.isEmpty {
                let isLine = self.formatsRecords && key.has(.nil) && value.has(.map) && self.pairs.appendLine(value)
                if !isLine { try self.pairs.append(key: key, value: value) }
            } else {
                guard value.has(.list), value.count == self.columns.count + 1 else {
                    preconditionFailure("the planner must emit a list of all columns")
                }
                for index in self.columns.indices {
                    try self.columns[index].pairs.append(key: .nil, value: value.elements[index + 1])
                }
                try self.pairs.append(key: key, value: value.elements[0])
            }
        } catch {
            throw EvaluationError(error, at: SourceRange(start: 0, end: 0))
        }
        if self.pairs.count >= Self.drainCount || self.pairs.isHeavy, self.heldBytes > self.recordBytesLimit {
            self.hasEmittedTooMuch = true
            throw self.emittedTooMuch
        }
    }

    private var heldBytes: Int { self.columns.reduce(self.pairs.heldBytes) { $0 + $1.pairs.heldBytes } }

    var emittedTooMuch: EvaluationError {
        EvaluationError(.memoryLimit(bytes: Int64(self.recordBytesLimit)), at: SourceRange(start: 0, end: 0))
    }

    /// Emits fields of a record.
    ///
    /// - Returns: False if the virtual machine must process the record. The caller must then roll back what was
    ///   emitted.
    @inline(__always)
    mutating func emit(_ emission: borrowing FieldEmission, of fields: UnsafeMutablePointer<Value>) -> Bool {
        do {
            for index in self.columns.indices {
                try self.columns[index].pairs.append(key: .nil, value: unsafe emission.value(index + 1, of: fields))
            }
            try self.pairs.append(key: unsafe fields[emission.key], value: unsafe emission.value(0, of: fields))
            return true
        } catch {
            return false
        }
    }

    /// Emits the record's fields if they are all simple values that cannot cause an error.
    ///
    /// - Returns: False, without emitting anything, if ``emit(_:of:)`` or the virtual machine must process the record.
    @inline(__always)
    mutating func emitPlain(_ emission: borrowing FieldEmission, of fields: UnsafeMutablePointer<Value>) -> Bool {
        let key = unsafe fields[emission.key]
        guard key.has(.integer) || key.has(.string), PairBuffer.isPlain(key) else { return false }
        for column in emission.values.indices {
            guard unsafe PairBuffer.isPlain(emission.value(column, of: fields)) else { return false }
        }
        for index in self.columns.indices {
            unsafe self.columns[index].pairs.appendPlain(emission.value(index + 1, of: fields))
        }
        unsafe self.pairs.appendPlain(key: key, value: emission.value(0, of: fields))
        return true
    }

    /// Whether the buffered pairs should be flushed.
    @inline(__always)
    var isFull: Bool { self.pairs.count >= Self.drainCount || self.pairs.isHeavy }

    /// Saves the current buffer positions for ``truncateToMark()``.
    @inline(__always)
    mutating func setMark() {
        self.mark = self.pairs.mark
        for column in self.columns { column.mark = column.pairs.mark }
    }

    /// The number of buffered pairs when the mark was set.
    var markCount: Int { self.mark.count }

    /// Discards everything emitted since the mark was set, including any columns already written for a list that was
    /// then rejected.
    mutating func truncateToMark() {
        self.pairs.truncate(to: self.mark)
        for column in self.columns { column.pairs.truncate(to: column.mark) }
    }

    mutating func removeAll() {
        self.pairs.removeAll()
        for column in self.columns { column.pairs.removeAll() }
    }

    /// Returns the value of a column, together with its encoding if it is not a scalar.
    @inline(__always)
    func value(_ index: Int, column: Int) -> (Value, Bytes?) {
        guard column == 0 else { return self.columns[column - 1].value(index) }
        let value = unsafe self.pairs.values[index]
        return (value, value.isScalar ? nil : self.pairs.encoding(of: value))
    }
}

/// The values of one column.
@safe
final class ColumnBuffer {
    // A pointer avoids the exclusivity check on class properties, which costs as much as appending a value.
    private let memory: UnsafeMutablePointer<PairBuffer>
    var mark: PairBuffer.Mark

    init() {
        unsafe self.memory = .allocate(capacity: 1)
        unsafe self.memory.initialize(to: PairBuffer())
        self.mark = unsafe self.memory.pointee.mark
    }

    deinit {
        unsafe self.memory.deinitialize(count: 1)
        unsafe self.memory.deallocate()
    }

    var pairs: PairBuffer {
        @inline(__always) _read { yield unsafe self.memory.pointee }
        @inline(__always) _modify { yield unsafe &self.memory.pointee }
    }

    @inline(__always)
    func value(_ index: Int) -> (Value, Bytes?) {
        let value = unsafe self.memory.pointee.values[index]
        return unsafe (value, value.isScalar ? nil : self.memory.pointee.encoding(of: value))
    }
}
