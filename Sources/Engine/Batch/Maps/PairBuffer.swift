internal import FluentSyntax
internal import WireFormat

/// A buffer of emitted pairs that are waiting to be aggregated or shuffled as a batch.
///
/// A pair never points into an arena or an input block: short keys and scalar values are inline, and everything else is
/// encoded in `bytes`. The pairs of a failed record are retracted with ``truncate(to:)``.
///
/// A pair that contains a long string (``largeTextBytes``) is stored directly in the shuffle's row format, so that its
/// bytes are not copied twice.
@safe
struct PairBuffer: ~Copyable {
    /// A position in the buffer, to which ``truncate(to:)`` rolls back.
    struct Mark {
        let count: Int
        let bytes: Int
        let largeRows: Int
    }

    /// A large pair in the shuffle's row format, together with its index in the buffer.
    private struct LargeRow {
        let index: Int
        let batch: RecordBatch
    }

    /// The write cursor for the next pair.
    let cursor: UnsafeMutablePointer<PairCursor>
    private var capacity: Int
    private let directLimit: Int

    /// The values of the buffered pairs.
    ///
    /// A scalar is stored inline. Any other value is stored as its tag plus the offset and length of its encoding in
    /// `bytes`.
    ///
    /// If ``largeRowFlag`` is set in the offset, the offset is instead the index of a large row.
    var values: UnsafeMutablePointer<Value> { unsafe self.cursor.pointee.values }
    var keys: UnsafeMutablePointer<KeyWords> { unsafe self.cursor.pointee.keys }

    private(set) var count: Int {
        get { unsafe self.cursor.pointee.count }
        nonmutating set { unsafe self.cursor.pointee.count = newValue }
    }

    /// The offset in `bytes` of each long key.
    ///
    /// A negative offset is the bitwise complement of the index of a large row.
    private(set) var keyOffsets: UnsafeMutablePointer<Int>
    private(set) var bytes = ByteBuffer(capacity: 4_096)
    private var largeRows: [LargeRow] = []
    private var largeBytes = 0
    let nilKey = unsafe withUnsafePointer(to: ValueCodec.Mark.nil) {
        unsafe KeyWords($0, count: 1, isText: false)
    }

    /// Whether the buffer holds enough bytes that it should be drained regardless of the number of pairs.
    private(set) var isHeavy = false

    /// The string length in bytes above which a pair is stored in a separate single-row batch.
    static let largeTextBytes = 128 << 10
    private static let heavyBytes = 1 << 20
    private static let largeRowFlag: UInt64 = 1 << 63

    /// Creates a buffer to which up to `directLimit` pairs may be added through ``cursor``.
    init(capacity: Int = 256, directLimit: Int = 0) {
        self.capacity = capacity
        self.directLimit = directLimit
        unsafe self.keyOffsets = .allocate(capacity: capacity)
        unsafe self.cursor = .allocate(capacity: 1)
        let cursor = unsafe PairCursor(keys: .allocate(capacity: capacity), values: .allocate(capacity: capacity))
        unsafe self.cursor.initialize(to: cursor)
        self.allowsDirectAppends = true
    }

    deinit {
        unsafe self.keys.deallocate()
        unsafe self.values.deallocate()
        unsafe self.cursor.deallocate()
        unsafe self.keyOffsets.deallocate()
    }

    /// Whether pairs may be added through ``cursor``.
    var allowsDirectAppends: Bool {
        get { unsafe self.cursor.pointee.limit > 0 }
        nonmutating set { unsafe self.cursor.pointee.limit = newValue ? min(self.directLimit, self.capacity) : 0 }
    }

    var mark: Mark { Mark(count: self.count, bytes: self.bytes.count, largeRows: self.largeRows.count) }

    /// The approximate memory usage in bytes.
    ///
    /// It is checked against the per-record limit when a record's pairs are buffered until the record ends.
    var heldBytes: Int { self.count * 40 + self.bytes.count + self.largeBytes }

    @inline(__always)
    mutating func append(key: Value, value: Value) throws(EvaluationError.Code) {
        if self.count == self.capacity { self.grow() }
        var words: KeyWords
        if key.isTextKey {
            let text = key.text
            words = unsafe KeyWords(text.start, count: text.count, isText: true)
            if words.isLong {
                if text.count > Self.largeTextBytes || Self.isLarge(value) {
                    return try self.appendLarge(words, longKey: text, value)
                }
                unsafe self.keyOffsets[self.count] = self.bytes.count
                self.bytes.append(text)
                if self.bytes.count > Self.heavyBytes { self.isHeavy = true }
            }
        } else if key.has(.integer) {
            words = KeyWords(integer: key.integer)
        } else {
            words = try self.encodedKey(key)
        }
        unsafe self.keys[self.count] = words
        if value.isScalar {
            unsafe self.values[self.count] = value
        } else if Self.isLarge(value), !words.isLong {
            return try self.appendLarge(words, longKey: nil, value)
        } else {
            unsafe self.values[self.count] = try self.encoded(value)
        }
        self.count &+= 1
    }

    /// Returns whether a value is a scalar or a string that is not large.
    ///
    /// Appending such a value cannot fail.
    @inline(__always)
    static func isPlain(_ value: Value) -> Bool {
        value.isScalar || (value.has(.string) && value.count <= Self.largeTextBytes)
    }

    /// Appends a pair with an integer or text key.
    ///
    /// Both the key and the value must satisfy `isPlain`.
    @inline(__always)
    mutating func appendPlain(key: Value, value: Value) {
        let words: KeyWords
        if key.has(.integer) {
            words = KeyWords(integer: key.integer)
        } else {
            let text = key.text
            words = unsafe KeyWords(text.start, count: text.count, isText: true)
        }
        // Append the value first, because that may grow the buffer.
        self.appendPlain(value)
        let index = self.count &- 1
        unsafe self.keys[index] = words
        guard words.isLong else { return }
        unsafe self.keyOffsets[index] = self.bytes.count
        self.bytes.append(key.text)
        if self.bytes.count > Self.heavyBytes { self.isHeavy = true }
    }

    /// Appends a value and leaves its key unset, so the caller must not read that key.
    ///
    /// The value must satisfy `isPlain`.
    @inline(__always)
    mutating func appendPlain(_ value: Value) {
        if self.count == self.capacity { self.grow() }
        if value.isScalar {
            unsafe self.values[self.count] = value
        } else {
            let offset = self.bytes.count
            self.bytes.append(ValueCodec.Mark.string)
            self.bytes.append(value.text)
            if self.bytes.count > Self.heavyBytes { self.isHeavy = true }
            unsafe self.values[self.count] = Value(.string, bits: UInt64(offset), count: self.bytes.count - offset)
        }
        self.count &+= 1
    }

    /// Appends a map with a nil key as a line of JSON instead of its encoding; see ``FormattedRecords``.
    ///
    /// Returns false without appending anything if the line could not be converted back.
    mutating func appendLine(_ map: Value) -> Bool {
        if self.count == self.capacity { self.grow() }
        let offset = self.bytes.count
        var json = ValueJSON(.sink, byteLimit: offset + Self.heavyBytes)
        guard (try? json.append(map, to: &self.bytes)) != nil, json.isReversible else {
            self.bytes.truncate(to: offset)
            return false
        }
        self.bytes.append(UInt8(ascii: "\n"))
        if self.bytes.count > Self.heavyBytes { self.isHeavy = true }
        unsafe self.keys[self.count] = self.nilKey
        unsafe self.values[self.count] = Value(.map, bits: UInt64(offset), count: self.bytes.count &- offset)
        self.count &+= 1
        return true
    }

    @inline(__always)
    static func isLarge(_ value: Value) -> Bool { value.has(.string) && value.count > Self.largeTextBytes }

    /// Appends a large pair, storing it in a separate single-row batch.
    @inline(never)
    private mutating func appendLarge(
        _ words: KeyWords,
        longKey: Bytes?,
        _ value: Value
    ) throws(EvaluationError.Code) {
        let offset = self.bytes.count
        let isText = value.has(.string)
        if !isText { _ = try self.encoded(value) }
        let payload = isText ? value.text : self.bytes.slice(offset, self.bytes.count)
        let payloadBytes = payload.count + (isText ? 1 : 0)
        let keyBytes = longKey?.count ?? 0
        let batch = RecordBatch(
            form: .value,
            capacity: RecordBatch.rowBytes(keyBytes: keyBytes, payloadBytes: payloadBytes)
        )
        var target = unsafe batch.append(
            words.a,
            words.b,
            key: longKey.map { unsafe UnsafeRawPointer($0.start) },
            keyBytes: keyBytes,
            payloadBytes: payloadBytes
        )
        if isText {
            unsafe target.storeBytes(of: ValueCodec.Mark.string, as: UInt8.self)
            unsafe target += 1
        }
        unsafe target.copyMemory(from: payload.start, byteCount: payload.count)
        self.bytes.truncate(to: offset)
        let position = self.largeRows.count
        unsafe self.keys[self.count] = words
        unsafe self.keyOffsets[self.count] = ~position
        unsafe self.values[self.count] =
            value.isScalar
            ? value : Value(value.tag, bits: Self.largeRowFlag | UInt64(position), count: payloadBytes)
        self.largeRows.append(LargeRow(index: self.count, batch: batch))
        self.largeBytes += batch.count
        self.isHeavy = true
        self.count &+= 1
    }

    /// Returns the batch that holds a large pair, or nil for any other pair.
    ///
    /// The caller may forward the batch but must not modify it.
    func largeBatch(_ index: Int) -> RecordBatch? {
        self.largeRows.isEmpty ? nil : self.largeRows.first { $0.index == index }?.batch
    }

    @inline(never)
    private mutating func encodedKey(_ key: Value) throws(EvaluationError.Code) -> KeyWords {
        let offset = self.bytes.count
        do {
            try ValueCodec.encodeKey(key, into: &self.bytes)
        } catch {
            self.bytes.truncate(to: offset)
            throw error.code(operation: "emit", expected: "a key")
        }
        let encoded = self.bytes.slice(offset, self.bytes.count)
        let words = unsafe KeyWords(encoded.start, count: encoded.count, isText: false)
        unsafe self.keyOffsets[self.count] = offset
        if !words.isLong { self.bytes.truncate(to: offset) }
        return words
    }

    @inline(never)
    private mutating func encoded(_ value: Value) throws(EvaluationError.Code) -> Value {
        let offset = self.bytes.count
        do {
            try ValueCodec.encode(value, into: &self.bytes)
        } catch {
            self.bytes.truncate(to: offset)
            throw error.code(operation: "emit", expected: "a serialisable value")
        }
        if self.bytes.count > Self.heavyBytes { self.isHeavy = true }
        return Value(value.tag, bits: UInt64(offset), count: self.bytes.count - offset)
    }

    /// Returns the encoding of a non-scalar value in the buffer.
    func encoding(of value: Value) -> Bytes {
        if value.bits & Self.largeRowFlag != 0 {
            let row = unsafe RecordRow(self.largeRows[Int(value.bits & ~Self.largeRowFlag)].batch.base)
            return unsafe Bytes(start: row.payload.assumingMemoryBound(to: UInt8.self), count: row.payloadBytes)
        }
        return self.bytes.slice(Int(value.bits), Int(value.bits) + value.count)
    }

    func longKey(_ index: Int) -> Bytes {
        let offset = unsafe self.keyOffsets[index]
        if offset < 0 {
            let row = unsafe RecordRow(self.largeRows[~offset].batch.base)
            return unsafe Bytes(start: row.key.assumingMemoryBound(to: UInt8.self), count: row.keyBytes)
        }
        return unsafe self.bytes.slice(offset, offset + self.keys[index].count)
    }

    mutating func truncate(to mark: Mark) {
        self.count = mark.count
        self.bytes.truncate(to: mark.bytes)
        while self.largeRows.count > mark.largeRows { self.largeBytes -= self.largeRows.removeLast().batch.count }
        self.isHeavy = !self.largeRows.isEmpty || self.bytes.count > Self.heavyBytes
    }

    mutating func removeAll() {
        self.count = 0
        guard self.isHeavy else { return self.bytes.removeAll() }
        self.bytes.removeAll(capacityLimit: Self.heavyBytes)
        self.largeRows = []
        self.largeBytes = 0
        self.isHeavy = false
    }

    @inline(never)
    private mutating func grow() {
        let larger = self.capacity * 2
        unsafe self.cursor.pointee.keys = Self.moved(self.keys, count: self.count, capacity: larger)
        unsafe self.cursor.pointee.values = Self.moved(self.values, count: self.count, capacity: larger)
        unsafe self.keyOffsets = Self.moved(self.keyOffsets, count: self.count, capacity: larger)
        self.capacity = larger
    }

    private static func moved<Element: BitwiseCopyable>(
        _ old: UnsafeMutablePointer<Element>,
        count: Int,
        capacity: Int
    ) -> UnsafeMutablePointer<Element> {
        let new = UnsafeMutablePointer<Element>.allocate(capacity: capacity)
        unsafe new.update(from: old, count: count)
        unsafe old.deallocate()
        return unsafe new
    }
}

extension ValueWalkError {
    /// Returns the error code to report when a value cannot be serialised as output of `operation`.
    func code(operation: String, expected: String) -> EvaluationError.Code {
        switch self {
        case .notStorable(let tag): .typeMismatch(operation: operation, expected: expected, found: tag.typeName)
        case .tooDeep: .invalidArgument(operation: operation, reason: "the value is nested too deeply")
        case .invalidText: .invalidArgument(operation: operation, reason: Self.textAdvice)
        case .newColumn: .invalidArgument(operation: operation, reason: Self.columnAdvice)
        case .outOfSteps, .tooLarge, .headerMismatch:
            .invalidArgument(operation: operation, reason: "the value is too large")
        }
    }
}
