package import ConnectorKit
internal import FluentSyntax
package import JobPlan

/// An error that occurred while building a lookup table.
package enum LookupTableError: Error, CustomStringConvertible {
    case unreadable(reason: String, RecordPlace)
    case withoutKey(field: String, RecordPlace)
    case withoutTime(RecordPlace)
    case tooLarge(bytesLimit: Int)

    package var description: String {
        switch self {
        case .unreadable(let reason, let place): "\(place.resource) at offset \(place.offset): \(reason)"
        case .withoutKey(let field, let place):
            "\(place.resource) at offset \(place.offset): the record has no field \(field), which is the table's key"
        case .withoutTime(let place):
            "\(place.resource) at offset \(place.offset): the record has no time in milliseconds for :valid-from"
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
/// call `finish`. If several records have the same key, the last one wins. After an error, the builder can only continue with another message.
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

    /// If this is set, a record starts with its i64 time and the i64 position of the key's previous entry, or -1.
    private var validFrom: TableDefinition.Validity?
    /// The time of the record that is being added.
    private var time: Int64?
    /// The layers that the table will cover, so that it must keep the marks of removed keys.
    private(set) package var base: [LookupTable]

    /// The encoded key of the row that each message key has last written, unless it is a spelling of that key.
    package var rowKeys: [[UInt8]: [UInt8]] = [:]

    package init(
        _ table: TableDefinition,
        bytesLimit: Int,
        warnings: DataWarnings? = nil,
        over base: [LookupTable] = []
    ) {
        (self.validFrom, self.base) = (table.validFrom, base)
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
        self.time = message.timestamp
        guard let value = unsafe message.value else {
            if let key = unsafe message.key { try unsafe self.removeRecord(key) }
            return
        }
        let place = RecordPlace(resource: name, offset: message.position)
        let hasRecord: Bool = try self.addRecord { decoder, arena in
            try unsafe decoder.decode(value, at: place, exceededLimit: message.exceededLimit, in: &arena)
        }
        if hasRecord, let key = unsafe message.key { unsafe self.noteRow(of: key) }
        while try self.addRecord({ decoder, arena in try decoder.isInMessage && decoder.nextOfMessage(in: &arena) }) {}
    }

    /// Applies a message that describes a change of a database's table.
    package mutating func add(change message: StreamMessage, ofSplit name: String) throws(LookupTableError) {
        guard let value = unsafe message.value else { return }
        let place = RecordPlace(resource: name, offset: message.position)
        self.time = message.timestamp
        self.arena.reset()
        do {
            if message.isEncodedValue {
                try unsafe self.decoder.decode(stored: value, at: place, in: &self.arena)
            } else {
                _ = try unsafe self.decoder.decode(
                    value,
                    at: place,
                    exceededLimit: message.exceededLimit,
                    in: &self.arena
                )
            }
        } catch {
            throw .unreadable(reason: "\(error)", place)
        }
        let change: Value = self.decoder.record
        guard let keys = Self.field(named: "key", of: change), keys.has(.map) else {
            guard Self.field(named: "op", of: change)?.text.string == "truncate" else {
                throw .unreadable(reason: "the table has no primary key", place)
            }
            return try self.removeAll()
        }
        guard keys.count == 1, let key = Self.field(named: self.key, of: keys) else {
            throw .unreadable(reason: "the :key of a table over changes must be the whole primary key", place)
        }
        let row: Value = Self.field(named: "after", of: change) ?? .nil
        do {
            self.keyBytes.removeAll()
            try ValueCodec.encodeKey(key, into: &self.keyBytes)
            try self.encode(changed: row)
        } catch {
            throw .unreadable(reason: "\(error)", place)
        }
        if row.has(.map) { try self.readTime(of: row) }
        try self.put()
    }

    /// Encodes a row together with the large columns that an update has omitted because they are unchanged.
    private mutating func encode(changed row: Value) throws {
        self.recordBytes.removeAll()
        guard row.has(.map) else { return }
        var fields: [Value] = (0..<2 * row.count).map { row.pairs[$0] }
        let own: Bytes? = LookupTable.find(self.keyBytes.bytes, in: self.slots, self.entries.bytes).map {
            LookupEntry(self.entries.bytes, at: $0).record
        }
        let earlier =
            own?.slice(self.validFrom == nil ? 0 : 16, own?.count ?? 0)
            ?? self.base.record(of: self.keyBytes.bytes, at: .max)
        if let earlier, earlier.count > 0,
            case let old = try ValueCodec.decode(earlier, in: &self.arena, text: .borrowed)
        {
            for index in 0..<old.count where old.count > row.count {
                let name: Value = old.pairs[2 * index]
                if Self.field(named: name.text.string, of: row) == nil { fields += [name, old.pairs[2 * index + 1]] }
            }
        }
        let pairs: Elements = try self.arena.elements(fields.count)
        for index in fields.indices { pairs[index] = fields[index] }
        try ValueCodec.encode(Value(.map, of: pairs), into: &self.recordBytes)
    }

    private mutating func removeAll() throws(LookupTableError) {
        var keys: [[UInt8]] = self.slots.filter { $0 != 0 }.map {
            LookupEntry(self.entries.bytes, at: Int($0 >> LookupTable.tagBits) - 1).key.array
        }
        for layer in self.base { layer.forEachEntry { keys.append($0.key.array) } }
        for key in keys { try key.withBytes { key throws(LookupTableError) in try self.put(key.slice(0, 0), of: key) } }
    }

    /// Adds the entries of a finished table, which replace those that have been added before.
    package mutating func add(_ layer: LookupTable) throws(LookupTableError) {
        try layer.forEachEntry { entry throws(LookupTableError) in
            guard layer.hasVersions else { return try self.put(entry.record, of: entry.key) }
            let versions = RowVersions(entry.record)
            for index in 0..<versions.count {
                self.time = versions[index].time
                try self.put(versions[index].record, of: entry.key)
            }
        }
    }

    package var isEmpty: Bool { self.used == 0 }

    package consuming func finish() throws(LookupTableError) -> LookupTable {
        let hasVersions: Bool = self.validFrom.take() != nil
        if hasVersions { try self.sortVersions() }
        if self.base.isEmpty, self.used > 2 * self.recordCount || self.deadBytes > self.entries.count / 2 {
            self.compact()
        }
        return LookupTable(
            entries: self.entries,
            slots: self.slots,
            recordCount: self.recordCount,
            hasVersions: hasVersions
        )
    }

    /// Replaces the chain of each key's entries with one entry of ``RowVersions``.
    private mutating func sortVersions() throws(LookupTableError) {
        let chains = exchange(&self.entries, with: ByteBuffer(capacity: 1 << 16))
        let slots: [UInt64] = exchange(&self.slots, with: Array(repeating: 0, count: self.slots.count))
        (self.used, self.recordCount, self.deadBytes) = (0, 0, 0)
        var list = ByteBuffer()
        for slot in slots where slot != 0 {
            var (position, versions) = (Int(slot >> LookupTable.tagBits) - 1, [(time: Int64, record: Bytes)]())
            let key: Bytes = LookupEntry(chains.bytes, at: position).key
            while position >= 0 {
                let record: Bytes = LookupEntry(chains.bytes, at: position).record
                versions.append((record.littleEndian(Int64.self, at: 0), record.slice(16, record.count)))
                position = Int(record.littleEndian(Int64.self, at: 8))
            }
            list.removeAll()
            RowVersions.append(versions.reversed().sorted { $0.time < $1.time }, to: &list)
            guard list.count <= UInt32.max else { throw .tooLarge(bytesLimit: Int(UInt32.max)) }
            try self.put(list.bytes, of: key)
        }
    }

    private mutating func readTime(of record: Value) throws(LookupTableError) {
        guard case .field(let name) = self.validFrom else { return }
        let value: Value = Self.field(named: name, of: record) ?? .nil
        let number: Value? = value.isTextKey ? value.text.writtenNumber : value
        self.time = number?.has(.integer) == true ? number?.integer : nil
    }

    private mutating func put(_ record: Bytes, of key: Bytes) throws(LookupTableError) {
        self.keyBytes.removeAll()
        self.keyBytes.append(key)
        self.recordBytes.removeAll()
        self.recordBytes.append(record)
        try self.put()
    }

    /// Returns the encodings of the string and the integer that a message key may represent.
    private static func spellings(of key: UnsafeRawBufferPointer) -> [[UInt8]] {
        guard let start = key.baseAddress else { return [] }
        let text = unsafe Value(.string, text: start, count: key.count)
        let integer: Value? = NumberText.integer(of: text.text).map { Value($0) }
        let long: Value? = LongInteger.isCanonical(text.text) ? Value(.longInteger, text: text.text) : nil
        var buffer = ByteBuffer()
        return [text, integer, long].compactMap(\.self).compactMap { value in
            buffer.removeAll()
            return (try? ValueCodec.encodeKey(value, into: &buffer)).map { _ in buffer.bytes.array }
        }
    }

    /// Remembers that a message key has written the last row.
    private mutating func noteRow(of key: UnsafeRawBufferPointer) {
        let row: [UInt8] = self.keyBytes.bytes.array
        self.rowKeys[unsafe Array(key)] = unsafe Self.spellings(of: key).contains(row) ? nil : row
    }

    /// Removes the row that a message key has written.
    private mutating func removeRecord(_ key: UnsafeRawBufferPointer) throws(LookupTableError) {
        self.recordBytes.removeAll()
        for row in unsafe self.rowKeys.removeValue(forKey: Array(key)).map({ [$0] }) ?? Self.spellings(of: key) {
            self.keyBytes.removeAll()
            row.withBytes { self.keyBytes.append($0) }
            let isKnown: Bool = LookupTable.find(self.keyBytes.bytes, in: self.slots, self.entries.bytes) != nil
            guard isKnown || self.base.contains(where: { $0.entry(of: self.keyBytes.bytes) != nil }) else { continue }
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
        try self.readTime(of: self.decoder.record)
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
        guard self.validFrom == nil || self.time != nil else { throw .withoutTime(self.decoder.place) }
        let known = LookupTable.find(self.keyBytes.bytes, in: self.slots, self.entries.bytes)
        let prefixBytes: Int = self.validFrom == nil ? 0 : 16
        if let known, prefixBytes == 0 {
            let old = LookupEntry(self.entries.bytes, at: known)
            self.deadBytes += LookupTable.headerBytes + old.key.count + old.record.count
            if old.record.count > 0 { self.recordCount -= 1 }
        }
        if self.recordBytes.count > 0 { self.recordCount += 1 }
        let position = self.entries.count
        self.entries.append(littleEndian: UInt32(self.keyBytes.count))
        self.entries.append(littleEndian: UInt32(prefixBytes + self.recordBytes.count))
        self.entries.append(self.keyBytes.bytes)
        if prefixBytes > 0, let time = self.time {
            self.entries.append(littleEndian: time)
            self.entries.append(littleEndian: Int64(known ?? -1))
        }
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
            guard entry.record.count > 0 || !self.base.isEmpty else { continue }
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
