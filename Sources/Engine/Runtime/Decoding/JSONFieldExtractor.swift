/// An extractor that reads selected fields from JSON records in one pass, without building the other fields.
///
/// It accepts the same input as ``JSONReader`` and produces the same values. It handles the common cases itself and
/// delegates the rare ones to that reader. Strings without escapes point into the record, or into a copy in the arena
/// if the record is not followed by enough readable padding.
@safe
package struct JSONFieldExtractor: ~Copyable {
    /// The marker for a field that the record lacks.
    ///
    /// It behaves as nil unless tested with ``isAbsent(_:)``.
    package static let absent = Value(bits: 0, meta: 1 << 8)

    @inline(__always)
    package static func isAbsent(_ value: Value) -> Bool { value.meta == Self.absent.meta }

    /// The number of bytes after a record that must be readable for it to be parsed without copying.
    ///
    /// Their content is irrelevant.
    package static let readAhead = JSONScan.readAhead

    private static let unwanted = -1

    /// The requested names, without duplicates.
    private var names: [[UInt8]] = []
    /// For each repeated request for a field, its output index and that of the first request.
    private var repetitions: [(field: Int, first: Int)] = []
    /// The output index for each entry of ``names``.
    private var fieldOfName: [Int] = []
    private let fieldCount: Int
    private var shape = RecordShape()
    private var index = JSONFieldIndex()

    /// Whether the known keys all differ, which only ``learn(_:into:arena:)`` maintains.
    private(set) var hasDistinctKeys = false

    /// Creates an extractor for the given top-level fields.
    ///
    /// A name may occur more than once.
    package init(fields: [String]) {
        self.fieldCount = fields.count
        for (index, field) in fields.enumerated() {
            let name = Array(field.utf8)
            if let known = self.names.firstIndex(of: name) {
                self.repetitions.append((index, self.fieldOfName[known]))
            } else {
                self.names.append(name)
                self.fieldOfName.append(index)
            }
        }
    }

    /// Scans the first line of `text`, which must be followed by ``readAhead`` readable bytes.
    ///
    /// Passing the result to an extraction call that immediately follows makes that call faster.
    @inline(__always)
    package mutating func beginLine(of text: Bytes) -> JSONLine { self.index.readLine(of: text) }

    /// Reads one record.
    ///
    /// - Parameters:
    ///   - record: One JSON text.
    ///   - readableCount: The number of readable bytes after the record. If it is below ``readAhead``, the record is
    ///     copied.
    ///   - line: The result of ``beginLine(of:)`` for this record, if that was the most recent call.
    ///   - values: The output, with one value per field. Missing fields are set to ``absent``.
    ///   - arena: The storage for values that cannot point into the record.
    /// - Returns: Either that the record was an object whose fields are now stored, or the value if it was not an
    ///   object.
    /// - Throws: The error that ``JSONReader`` reports for the record. The values are then unspecified.
    package mutating func extract(
        _ record: Bytes,
        readableCount: Int = 0,
        line: JSONLine? = nil,
        into values: UnsafeMutablePointer<Value>,
        arena: inout Arena
    ) throws(JSONError) -> JSONExtraction {
        var text = record
        if readableCount < Self.readAhead {
            guard let copy = Self.padded(record, in: &arena) else { throw .outOfMemory }
            text = copy
        }
        let isPlain = line?.isPlain ?? self.index.read(text)
        if isPlain, unsafe self.extractKnown(text, into: values, arena: &arena) { return .fields }
        unsafe self.clear(values)
        if unsafe !self.scan(text, into: values, arena: &arena) {
            let value = try JSONReader.read(record, in: &arena)
            guard value.has(.map) else { return .value(value) }
            unsafe self.pick(from: value.pairs, into: values)
        }
        unsafe self.repeatValues(values)
        return .fields
    }

    /// Reads an escape-free record that has the same fields as the previous one.
    ///
    /// ``beginLine(of:)`` must have just been called for it.
    ///
    /// Returns false for any other record, and leaves the values unspecified.
    @inline(__always)
    mutating func extractKnown(
        _ record: Bytes,
        into values: UnsafeMutablePointer<Value>,
        arena: inout Arena
    ) -> Bool {
        unsafe self.clear(values)
        guard unsafe self.readKnown(record, into: values, arena: &arena) else { return false }
        unsafe self.repeatValues(values)
        return true
    }

    /// Works like ``extractKnown(_:into:arena:)``, but first learns the keys of the record.
    mutating func learn(_ record: Bytes, into values: UnsafeMutablePointer<Value>, arena: inout Arena) -> Bool {
        let isScanned = unsafe self.scan(record, into: values, arena: &arena)
        guard isScanned, unsafe self.extractKnown(record, into: values, arena: &arena) else {
            // A failed scan may have replaced some of the keys.
            self.shape.end(fieldCount: 0)
            return false
        }
        self.hasDistinctKeys = true
        for field in 0..<self.knownCount {
            let key = self.knownField(field, of: record).key
            for other in 0..<field where Bytes.areEqual(self.knownField(other, of: record).key, key) {
                self.hasDistinctKeys = false
            }
        }
        return true
    }

    var knownCount: Int { self.shape.fieldCount }

    /// Returns a field of the record that has just been read by its known keys, with its index among the values or -1.
    @inline(__always)
    func knownField(_ field: Int, of record: Bytes) -> (key: Bytes, value: Bytes, slot: Int) {
        let (quote, next) = (self.index[field], field &+ 1)
        let start = quote &- self.shape.quote(field) &+ self.shape.tokenCount(field)
        let end = next < self.knownCount ? self.index[next] &- self.shape.quote(next) : record.count &- 1
        var keyEnd = start &- 2
        while record[keyEnd] != UInt8(ascii: "\"") { keyEnd &-= 1 }
        return (record.slice(quote &+ 1, keyEnd), record.slice(start, end), self.shape.slot(field))
    }

    @inline(__always)
    private func clear(_ values: UnsafeMutablePointer<Value>) {
        for index in 0..<self.fieldCount { unsafe values[index] = Self.absent }
    }

    @inline(__always)
    private func repeatValues(_ values: UnsafeMutablePointer<Value>) {
        if self.repetitions.isEmpty { return }
        for repetition in self.repetitions { unsafe values[repetition.field] = values[repetition.first] }
    }

    private static func padded(_ record: Bytes, in arena: inout Arena) -> Bytes? {
        guard let storage = unsafe arena.allocate(record.count + Self.readAhead) else { return nil }
        unsafe storage.copyMemory(from: record.start, byteCount: record.count)
        unsafe (storage + record.count).initializeMemory(as: UInt8.self, repeating: 0, count: Self.readAhead)
        return unsafe Bytes(start: UnsafePointer(storage.assumingMemoryBound(to: UInt8.self)), count: record.count)
    }

    /// Copies the requested fields out of a fully parsed record.
    private func pick(from pairs: Elements, into values: UnsafeMutablePointer<Value>) {
        unsafe self.clear(values)
        for index in stride(from: 0, to: pairs.count, by: 2) {
            let slot = self.slot(of: pairs[index].text)
            if slot >= 0 { unsafe values[slot] = pairs[index + 1] }
        }
    }

    /// Returns the output index for the given key, or a negative number if that field is not requested.
    private func slot(of key: Bytes) -> Int {
        for index in 0..<self.names.count where self.names[index].count == key.count {
            let isEqual = unsafe self.names[index].withUnsafeBufferPointer { name in
                guard let start = name.baseAddress else { return true }
                return unsafe Bytes.areEqual(Bytes(start: start, count: name.count), key)
            }
            if isEqual { return self.fieldOfName[index] }
        }
        return Self.unwanted
    }
}

/// The result of extracting fields from a record.
package enum JSONExtraction {
    /// The record is an object, and its fields were stored.
    case fields
    /// The record is not an object, so it has no fields.
    case value(Value)
}

// MARK: - The common case

extension JSONFieldExtractor {
    /// Scans a record in one pass.
    ///
    /// Returns false if it is not a JSON object or needs the full reader.
    private mutating func scan(
        _ text: Bytes,
        into values: UnsafeMutablePointer<Value>,
        arena: inout Arena
    ) -> Bool {
        let limit = text.count
        var offset = 0
        var index = 0
        while offset < limit {
            if index > 0, text[offset] == UInt8(ascii: "}") {
                return self.endScan(text, offset &+ 1, fieldCount: index)
            }
            var slot: Int
            let matched = self.shape.match(index, text, at: offset)
            if matched > 0 {
                offset &+= matched
                slot = self.shape.slot(index)
            } else {
                let token = self.readToken(text, at: offset, index: index)
                guard let found = token else { return index == 0 && Self.isEmptyObject(text) }
                if found.isEnd { return self.endScan(text, found.offset, fieldCount: index) }
                offset = found.offset
                slot = found.slot
            }
            if slot < 0 {
                offset = JSONScan.valueEnd(text, offset, limit: limit, depth: 1)
            } else {
                offset = unsafe Self.readValue(text, offset, into: values + slot, arena: &arena)
            }
            guard offset >= 0 else { return false }
            index &+= 1
        }
        return false
    }

    /// Reads an escape-free record that has the same fields as the previous one.
    ///
    /// Returns false for any other record.
    ///
    /// The index supplies the start of each field, and the code only verifies that the previous value ends there. No
    /// step depends on the end of the previous value, so the processor can work on several fields in parallel. Each key
    /// and each string value accounts for two quotes, so if the record has no additional quotes, no string contains
    /// one.
    private func readKnown(_ text: Bytes, into values: UnsafeMutablePointer<Value>, arena: inout Arena) -> Bool {
        let count = self.shape.fieldCount
        let last = text.count &- 1
        guard count > 0, self.index.count == count, text[last] == UInt8(ascii: "}") else { return false }
        var quoteCount = 2 &* count
        var start = self.index[0] &- self.shape.quote(0)
        guard start == 0 else { return false }
        for field in 0..<count {
            let next = field &+ 1
            let end = next < count ? self.index[next] &- self.shape.quote(next) : last
            guard self.shape.isToken(field, text, at: start) else { return false }
            let valueStart = start &+ self.shape.tokenCount(field)
            let slot = self.shape.slot(field)
            if text[valueStart] == UInt8(ascii: "\"") {
                guard end &- valueStart >= 2, text[end &- 1] == UInt8(ascii: "\"") else { return false }
                quoteCount &+= 2
                if slot >= 0 { unsafe values[slot] = Value(.string, text: text.slice(valueStart &+ 1, end &- 1)) }
            } else if let integer = JSONNumber.shortInteger(text, valueStart, end) {
                if slot >= 0 { unsafe values[slot] = Value(integer) }
            } else {
                let found =
                    slot < 0
                    ? JSONScan.valueEnd(text, valueStart, limit: text.count, depth: 1)
                    : unsafe Self.readValue(text, valueStart, into: values + slot, arena: &arena)
                guard found == end else { return false }
            }
            start = end
        }
        return quoteCount == self.index.quoteCount
    }

    /// Returns whether only whitespace remains, and if so caches the record's key layout.
    @inline(__always)
    private mutating func endScan(_ text: Bytes, _ offset: Int, fieldCount: Int) -> Bool {
        guard Self.isEnd(text, offset) else { return false }
        if fieldCount != self.shape.fieldCount { self.shape.end(fieldCount: fieldCount) }
        return true
    }

    /// Returns whether only whitespace remains.
    @inline(__always)
    private static func isEnd(_ text: Bytes, _ offset: Int) -> Bool {
        offset == text.count || JSONScan.skipSpace(text, offset, limit: text.count) == text.count
    }

    private static func isEmptyObject(_ text: Bytes) -> Bool {
        let opening = JSONScan.skipSpace(text, 0, limit: text.count)
        guard text[opening] == UInt8(ascii: "{") else { return false }
        let closing = JSONScan.skipSpace(text, opening &+ 1, limit: text.count)
        return closing < text.count && text[closing] == UInt8(ascii: "}") && Self.isEnd(text, closing &+ 1)
    }

    /// The text between two values (comma, key and colon), or the text after the last value.
    private struct FoundToken {
        let offset: Int
        let slot: Int
        let isEnd: Bool
    }

    /// Reads and caches a key that differs from the corresponding key in the previous record.
    private mutating func readToken(_ text: Bytes, at start: Int, index: Int) -> FoundToken? {
        let limit = text.count
        let mark = JSONScan.skipSpace(text, start, limit: limit)
        if index > 0, text[mark] == UInt8(ascii: "}") { return FoundToken(offset: mark &+ 1, slot: 0, isEnd: true) }
        guard text[mark] == (index == 0 ? UInt8(ascii: "{") : UInt8(ascii: ",")) else { return nil }
        let quote = JSONScan.skipSpace(text, mark &+ 1, limit: limit)
        guard text[quote] == UInt8(ascii: "\"") else { return nil }
        // Fall back to the full reader for a key that contains escapes.
        let keyEnd = JSONScan.stringStop(text, quote &+ 1, limit: limit)
        guard keyEnd < limit, text[keyEnd] == UInt8(ascii: "\"") else { return nil }
        let colon = JSONScan.skipSpace(text, keyEnd &+ 1, limit: limit)
        guard text[colon] == UInt8(ascii: ":") else { return nil }
        let end = JSONScan.skipSpace(text, colon &+ 1, limit: limit)
        guard end < limit else { return nil }
        let slot = self.slot(of: text.slice(quote &+ 1, keyEnd))
        self.shape.remember(index, text.slice(start, end), quote: quote &- start, slot: slot)
        return FoundToken(offset: end, slot: slot, isEnd: false)
    }

    /// Stores the value that starts at `start`, and returns the offset of its end.
    @inline(__always)
    private static func readValue(
        _ text: Bytes,
        _ start: Int,
        into value: UnsafeMutablePointer<Value>,
        arena: inout Arena
    ) -> Int {
        let limit = text.count
        switch text[start] {
        case UInt8(ascii: "\""):
            let stop = JSONScan.stringStop(text, start &+ 1, limit: limit)
            guard text[stop] == UInt8(ascii: "\""), stop < limit else {
                return unsafe Self.readEscaped(text, start &+ 1, stop, into: value, arena: &arena)
            }
            unsafe value.pointee = Value(.string, text: text.slice(start &+ 1, stop))
            return stop &+ 1
        case UInt8(ascii: "-"), UInt8(ascii: "0")...UInt8(ascii: "9"):
            let shortEnd = unsafe JSONNumber.readShort(text, start, into: &value.pointee)
            if shortEnd > 0 { return shortEnd }
            let end = JSONScan.numberEnd(text, start, limit: limit)
            guard end >= 0, end <= limit else { return JSONScan.failure }
            unsafe value.pointee = JSONNumber.value(text, start, end, limit: limit)
            return end
        default:
            return unsafe Self.readRare(text, start, into: value, arena: &arena)
        }
    }

    private static func readEscaped(
        _ text: Bytes,
        _ start: Int,
        _ stop: Int,
        into value: UnsafeMutablePointer<Value>,
        arena: inout Arena
    ) -> Int {
        let end = JSONScan.escapedStringEnd(text, stop, limit: text.count)
        guard end >= 0, let string = JSONText.unescaped(text.slice(start, end &- 1), in: &arena) else {
            return JSONScan.failure
        }
        unsafe value.pointee = string
        return end
    }

    /// Reads a literal such as `true`, or an object or array.
    private static func readRare(
        _ text: Bytes,
        _ start: Int,
        into value: UnsafeMutablePointer<Value>,
        arena: inout Arena
    ) -> Int {
        let end = JSONScan.valueEnd(text, start, limit: text.count, depth: 1)
        guard end >= 0, end <= text.count else { return JSONScan.failure }
        // If the reader rejects a value that the scan accepted, it will reject it again as part of the whole record.
        guard let read = try? JSONReader.read(text.slice(start, end), in: &arena) else { return JSONScan.failure }
        unsafe value.pointee = read
        return end
    }
}
