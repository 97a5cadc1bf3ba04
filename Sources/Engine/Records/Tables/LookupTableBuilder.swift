package import ConnectorKit
internal import FluentSyntax
package import JobPlan

/// An error that occurred while building a lookup table.
package enum LookupTableError: Error, CustomStringConvertible {
    case unreadable(reason: String, RecordPlace)
    case withoutKey(field: String, RecordPlace)
    case tooLarge(bytesLimit: Int)

    package var description: String {
        switch self {
        case .unreadable(let reason, let place): "\(place.resource) at offset \(place.offset): \(reason)"
        case .withoutKey(let field, let place):
            "\(place.resource) at offset \(place.offset): the record has no field \(field), which is the table's key"
        case .tooLarge(let limit):
            "the table needs more than \(limit >> 20) MiB; keep fewer records or fields in it, or raise its limit with "
                + ":memory"
        }
    }
}

/// A builder that creates a lookup table from the records of a source.
///
/// ## Order of calls
/// For each split, call `add` with each block in turn and then `endSplit`, or call `add` with each message. Finally
/// call `finish`. If several records have the same key, the last one wins. The builder cannot be used after an error.
package struct LookupTableBuilder: ~Copyable {
    private let key: String
    private let bytesLimit: Int
    private let decode: DecodeStep
    private let warnings: DataWarnings?
    private var decoder: RecordDecoder
    private var arena = Arena(limitBytes: 256 << 20)
    private var entries = ByteBuffer(capacity: 1 << 16)
    private var slots: [UInt64] = Array(repeating: 0, count: 1_024)
    private var used = 0

    /// The number of live records.
    ///
    /// `deadBytes` is the size of the entries that have been superseded.
    private var recordCount = 0
    private var deadBytes = 0
    private var keyBytes = ByteBuffer()
    private var recordBytes = ByteBuffer()

    package init(_ table: TableDefinition, bytesLimit: Int, warnings: DataWarnings? = nil) {
        self.warnings = warnings
        self.key = table.key
        self.bytesLimit = bytesLimit
        self.decode = DecodeStep(format: table.format)
        self.decoder = RecordDecoder(self.decode, warnings: warnings)
    }

    /// Sets the location of the split whose blocks are added next.
    package mutating func beginSplit(at place: SplitPlace?) { self.decoder.setPlace(place) }

    /// Adds the records of a block.
    package mutating func add(_ block: SourceBlock, of split: Split) throws(LookupTableError) {
        self.decoder.begin(block, of: split)
        while try self.addRecord() {}
    }

    /// Finishes a split after its last block has been added.
    package mutating func endSplit() throws(LookupTableError) {
        self.decoder.endResource()
        while try self.addRecord() {}
        self.decoder = RecordDecoder(self.decode, warnings: self.warnings)
    }

    /// Adds the record contained in the given message.
    ///
    /// A message without a value is a tombstone, which removes the record with the message's key.
    package mutating func add(_ message: StreamMessage, ofSplit name: String) throws(LookupTableError) {
        guard let value = unsafe message.value else {
            if let key = unsafe message.key { try unsafe self.removeRecord(key) }
            return
        }
        let place = RecordPlace(resource: name, offset: message.position)
        _ = try self.addRecord { decoder, arena in
            try unsafe decoder.decode(value, at: place, exceededLimit: message.exceededLimit, in: &arena)
        }
        while try self.addRecord({ decoder, arena in try decoder.isInMessage && decoder.nextOfMessage(in: &arena) }) {}
    }

    package consuming func finish() -> LookupTable {
        LookupTable(entries: self.entries, slots: self.slots, recordCount: self.recordCount)
    }

    /// Removes the record for a message key.
    ///
    /// The key is raw bytes, which may represent a string or an integer.
    private mutating func removeRecord(_ key: UnsafeRawBufferPointer) throws(LookupTableError) {
        guard let start = key.baseAddress else { return }
        self.recordBytes.removeAll()
        let text = unsafe Value(.string, text: start, count: key.count)
        let integer = NumberText.integer(of: text.text).map { Value($0) }
        let long = LongInteger.isCanonical(text.text) ? Value(.longInteger, text: text.text) : nil
        for value in [text, integer, long] {
            guard let value else { continue }
            self.keyBytes.removeAll()
            guard (try? ValueCodec.encodeKey(value, into: &self.keyBytes)) != nil else { continue }
            guard LookupTable.find(self.keyBytes.bytes, in: self.slots, self.entries.bytes) != nil else { continue }
            try self.put()
        }
    }

    private mutating func addRecord(
        _ decode: (inout RecordDecoder, inout Arena) throws -> Bool = { decoder, arena in
            try decoder.next(in: &arena)
        }
    ) throws(LookupTableError) -> Bool {
        self.arena.reset()
        do {
            guard try decode(&self.decoder, &self.arena) else { return false }
            self.recordBytes.removeAll()
            try ValueCodec.encode(self.decoder.record, into: &self.recordBytes)
        } catch let error as FatalDecodingError {
            throw .unreadable(reason: error.reason, self.decoder.place)
        } catch {
            throw .unreadable(reason: "\(error)", self.decoder.place)
        }
        guard let key = Self.field(named: self.key, of: self.decoder.record), !key.has(.nil) else {
            throw .withoutKey(field: self.key, self.decoder.place)
        }
        self.keyBytes.removeAll()
        do {
            try ValueCodec.encodeKey(key, into: &self.keyBytes)
        } catch {
            throw .unreadable(reason: "\(error)", self.decoder.place)
        }
        try self.put()
        return true
    }

    private static func field(named key: String, of record: Value) -> Value? {
        guard record.has(.map) else { return nil }
        for index in 0..<record.count {
            let name = record.pairs[2 * index]
            if name.isText, name.text.string == key { return record.pairs[2 * index + 1] }
        }
        return nil
    }

    /// Stores the encoded record under its key.
    ///
    /// An empty record marks the key as removed.
    private mutating func put() throws(LookupTableError) {
        let known = LookupTable.find(self.keyBytes.bytes, in: self.slots, self.entries.bytes)
        if let known {
            let old = LookupEntry(self.entries.bytes, at: known)
            self.deadBytes += LookupTable.headerBytes + old.key.count + old.record.count
            if old.record.count > 0 { self.recordCount -= 1 }
        }
        if self.recordBytes.count > 0 { self.recordCount += 1 }
        let position = self.entries.count
        self.entries.append(littleEndian: UInt32(self.keyBytes.count))
        self.entries.append(littleEndian: UInt32(self.recordBytes.count))
        self.entries.append(self.keyBytes.bytes)
        self.entries.append(self.recordBytes.bytes)
        if known == nil { self.used += 1 }
        if self.used * 2 > self.slots.count { self.grow() }
        Self.set(self.keyBytes.bytes, to: position, in: &self.slots, replacing: known)
        // Compact only if more than half of the bytes belong to superseded entries, which keeps the amortised cost of
        // copying bounded.
        if self.byteCount > self.bytesLimit, self.deadBytes > self.entries.count / 2 { self.compact() }
        guard self.byteCount <= self.bytesLimit else { throw .tooLarge(bytesLimit: self.bytesLimit) }
    }

    private var byteCount: Int { self.entries.count + self.slots.count * MemoryLayout<UInt64>.stride }

    /// Copies the live entries into a new buffer.
    private mutating func compact() {
        var entries = ByteBuffer(capacity: self.entries.count - self.deadBytes)
        var slots: [UInt64] = Array(repeating: 0, count: self.slots.count)
        self.used = 0
        for slot in self.slots where slot != 0 {
            let entry = LookupEntry(self.entries.bytes, at: Int(slot >> LookupTable.tagBits) - 1)
            guard entry.record.count > 0 else { continue }
            Self.set(entry.key, to: entries.count, in: &slots, replacing: nil)
            entries.append(littleEndian: UInt32(entry.key.count))
            entries.append(littleEndian: UInt32(entry.record.count))
            entries.append(entry.key)
            entries.append(entry.record)
            self.used += 1
        }
        self.entries = entries
        self.slots = slots
        self.deadBytes = 0
    }

    private mutating func grow() {
        var larger: [UInt64] = Array(repeating: 0, count: self.slots.count * 2)
        for slot in self.slots where slot != 0 {
            let position = Int(slot >> LookupTable.tagBits) - 1
            let key = LookupEntry(self.entries.bytes, at: position).key
            Self.set(key, to: position, in: &larger, replacing: nil)
        }
        self.slots = larger
    }

    /// Stores the position of a key's entry in its slot.
    ///
    /// `known` is the position of the existing entry to replace, if any.
    static func set(_ key: Bytes, to position: Int, in slots: inout [UInt64], replacing known: Int?) {
        let hash = ValueCodec.hash(key)
        let tag = hash >> (64 - LookupTable.tagBits)
        let old = known.map { UInt64($0 + 1) << LookupTable.tagBits | tag } ?? 0
        let mask = slots.count - 1
        var slot = Int(truncatingIfNeeded: hash) & mask
        while slots[slot] != old { slot = (slot + 1) & mask }
        slots[slot] = UInt64(position + 1) << LookupTable.tagBits | tag
    }
}
