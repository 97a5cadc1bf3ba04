package import Engine
package import Environment
internal import RowState

/// A buffer that keeps the records of an interval join as ordered entries in a `RowStateStore`.
///
/// An entry key consists of a *prefix* (one byte for the join side, then the event time) and a sequence number that
/// records the order of arrival. Numbers are big-endian, and the sign bit of the time is inverted. Each prefix has an
/// expiry timer, whose key is the record's key followed by the prefix. A checkpoint's header holds the last sequence
/// number.
///
/// Sequence numbers start at 1. The entry with the number 0 is a counter of the prefix's unmatched records, if it has
/// any. Earlier releases skip that entry, and remove it with the prefix.
package final class RowJoinStore: JoinStore {
    /// A record that a scan has found.
    private struct Match {
        let sequence: UInt64
        let time: Int64

        /// The record's byte range in `copies`, or an empty range if the record must be read from the store again.
        let copy: Range<Int32>
    }

    private static var prefixBytes: Int { 9 }
    private static var timersPerStep: Int { 256 }

    private let rows: RowStateStore
    private let cursor: RowCursor
    private var lastSequence: UInt64 = 0

    /// A buffer that holds the selected join key, followed by the entry keys that are in use.
    private var key = ByteBuffer()
    private var keyBytes = 0
    private var hash: UInt64 = 0

    /// The number of matches that are sorted at a time.
    ///
    /// If a record has more matches, its time range is rescanned for each further group of this size.
    private let matchLimit: Int
    private var matches: [Match] = []
    private var nextIndex = 0

    /// The side and time range being scanned, and whether more matches follow those in `matches`.
    private var range: (isRight: Bool, times: ClosedRange<Int64>) = (false, 0...0)
    private var hasMore = false

    /// The maximum number of record bytes that a scan copies to avoid looking up each match again.
    private let copyLimit: Int
    private var copies = ByteBuffer()

    /// The sum of all counters, or nil after a restore.
    private var waitingCount: Int? = 0
    package private(set) var unmatchedCount = 0

    /// Creates an empty store that spills to `directory`, if one is given, once it exceeds `budgetBytes`.
    package init(subtask: Int, parallelism: Int, budgetBytes: Int, disk: any Disk, directory: String?) {
        // An eighth of the budget is reserved for the matches of one record.
        self.matchLimit = min(max(budgetBytes / 512, 64), 1 << 22)
        self.copyLimit = min(budgetBytes / 32, 16 << 20)
        self.rows = RowStateStore(
            subtask: subtask,
            parallelism: parallelism,
            budgetBytes: directory == nil ? .max : budgetBytes / 8 * 7
        ) { try DiskScratchFile(disk: disk, directory: directory ?? "") }
        self.cursor = RowCursor(self.rows)
    }

    package var metrics: StoreMetrics { StoreMetrics(self.rows) }

    // MARK: Keys

    package func prefetch(_ hashes: [UInt64]) {
        unsafe hashes.withUnsafeBufferPointer { unsafe self.rows.prefetch($0) }
    }

    package func select(_ key: Bytes, hash: UInt64) {
        self.key.removeAll()
        self.key.append(key)
        (self.keyBytes, self.hash) = (key.count, hash)
    }

    private var selected: RowKey { unsafe RowKey(self.bytes(0, self.keyBytes), hash: self.hash) }

    private func bytes(_ start: Int, _ count: Int) -> UnsafeRawBufferPointer {
        unsafe UnsafeRawBufferPointer(start: self.key.bytes.start + start, count: count)
    }

    private func appendPrefix(isRight: Bool, time: Int64) {
        self.key.append(isRight ? 1 : 0)
        self.key.append(littleEndian: (time ^ .min).byteSwapped)
    }

    /// Builds an entry key under the selected join key, in a buffer that is valid until `key` changes.
    private func entry(isRight: Bool, time: Int64, sequence: UInt64) -> UnsafeRawBufferPointer {
        self.key.truncate(to: self.keyBytes)
        self.appendPrefix(isRight: isRight, time: time)
        self.key.append(littleEndian: sequence.byteSwapped)
        return unsafe self.bytes(self.keyBytes, Self.prefixBytes + 8)
    }

    // MARK: Records

    package func add(_ record: JoinRecord, expiry: Int64) throws(SpillError) {
        self.lastSequence &+= 1
        let entry = unsafe self.entry(isRight: record.isRight, time: record.time, sequence: self.lastSequence)
        do {
            unsafe try self.rows.put(self.selected, entry, UnsafeRawBufferPointer(record.encoding.buffer))
            unsafe try self.rows.setTimer(
                RowKey(self.bytes(0, self.keyBytes + Self.prefixBytes), hash: self.hash),
                at: expiry
            )
        } catch {
            throw SpillError(error)
        }
    }

    package func removeAll() throws(SpillError) {
        do { unsafe try self.rows.removeAll(self.selected) } catch { throw SpillError(error) }
    }

    package func dropSome(upTo time: Int64) throws(SpillError) -> Bool {
        do throws(RowStateError) {
            for _ in 0..<Self.timersPerStep {
                guard let timer = try self.rows.popTimer(through: time)?.key else { return false }
                let keyBytes = unsafe timer.bytes.count - Self.prefixBytes
                guard keyBytes >= 0, let start = unsafe timer.bytes.baseAddress else { throw .invalidJoinEntry }
                unsafe self.select(
                    Bytes(start: start.assumingMemoryBound(to: UInt8.self), count: keyBytes),
                    hash: timer.hash
                )
                let isRight = unsafe timer.bytes[keyBytes] != 0
                let recordTime = unsafe Self.time(at: start + keyBytes)
                let unmatched = try self.counter(isRight: isRight, time: recordTime)
                self.unmatchedCount += unmatched
                self.waitingCount? -= unmatched
                let last = unsafe self.entry(isRight: isRight, time: recordTime, sequence: .max)
                unsafe try self.rows.removeAll(self.selected, from: self.bytes(keyBytes, Self.prefixBytes), to: last)
            }
            return true
        } catch {
            throw SpillError(error)
        }
    }

    private static func time(at prefix: UnsafeRawPointer) -> Int64 {
        unsafe Int64(bigEndian: prefix.loadUnaligned(fromByteOffset: 1, as: Int64.self)) ^ .min
    }

    // MARK: Unmatched records

    private func counter(isRight: Bool, time: Int64) throws(RowStateError) -> Int {
        guard self.waitingCount != 0 else { return 0 }
        let entry = unsafe self.entry(isRight: isRight, time: time, sequence: 0)
        guard let value = unsafe try self.rows.get(self.selected, entry) else { return 0 }
        return unsafe try Self.count(in: value)
    }

    private static func count(in value: UnsafeRawBufferPointer) throws(RowStateError) -> Int {
        guard value.count == 4 else { throw .invalidJoinEntry }
        return unsafe Int(UInt32(bigEndian: value.loadUnaligned(as: UInt32.self)))
    }

    package func countIfUnmatched(_ record: JoinRecord, isBuffered: Bool) throws(SpillError) {
        guard self.matches.isEmpty else { return }
        guard isBuffered else { return self.unmatchedCount += 1 }
        do throws(RowStateError) {
            let entry = unsafe self.entry(isRight: record.isRight, time: record.time, sequence: 0)
            let value = unsafe try self.rows.update(self.selected, entry, byteCount: 4).value
            let count = unsafe try Self.count(in: UnsafeRawBufferPointer(value))
            unsafe value.storeBytes(of: UInt32(clamping: count + 1).bigEndian, as: UInt32.self)
            self.waitingCount? += 1
        } catch {
            throw SpillError(error)
        }
    }

    package func finishSome() throws(SpillError) -> Bool {
        guard let count = self.waitingCount else { return try self.dropSome(upTo: .max) }
        (self.unmatchedCount, self.waitingCount) = (self.unmatchedCount + count, 0)
        return false
    }

    // MARK: Matches

    package func findMatches(isRight: Bool, times: ClosedRange<Int64>) throws(SpillError) {
        self.range = (isRight, times)
        do { try self.scan(after: 0) } catch { throw SpillError(error) }
    }

    /// Collects the next group of matches in arrival order, starting after the given sequence number.
    private func scan(after first: UInt64) throws(RowStateError) {
        self.key.truncate(to: self.keyBytes)
        self.appendPrefix(isRight: self.range.isRight, time: self.range.times.lowerBound)
        self.appendPrefix(isRight: self.range.isRight, time: self.range.times.upperBound + 1)
        unsafe self.cursor.open(
            self.selected,
            from: self.bytes(self.keyBytes, Self.prefixBytes),
            to: self.bytes(self.keyBytes + Self.prefixBytes, Self.prefixBytes)
        )
        self.matches.removeAll(keepingCapacity: true)
        self.copies.removeAll()
        self.nextIndex = 0
        var last = UInt64.max
        var isSorted = true
        while try self.cursor.next() {
            let (entry, value) = unsafe (self.cursor.entry, self.cursor.value)
            guard entry.count == Self.prefixBytes + 8, let start = entry.baseAddress else { throw .invalidJoinEntry }
            let sequence = unsafe UInt64(
                bigEndian: start.loadUnaligned(fromByteOffset: Self.prefixBytes, as: UInt64.self)
            )
            if sequence == 0 {
                let count = unsafe try Self.count(in: value)
                self.waitingCount? -= count
                try self.cursor.remove()
            }
            guard sequence > first, sequence < last else { continue }
            if let previous = self.matches.last, sequence < previous.sequence { isSorted = false }
            let offset = self.copies.count
            if offset + value.count <= self.copyLimit { unsafe self.copy(value) }
            let copy = Int32(offset)..<Int32(self.copies.count)
            unsafe self.matches.append(Match(sequence: sequence, time: Self.time(at: start), copy: copy))
            guard self.matches.count == 2 * self.matchLimit else { continue }
            self.matches.sort { $0.sequence < $1.sequence }
            last = self.matches[self.matchLimit].sequence
            self.matches.removeLast(self.matchLimit)
        }
        if !isSorted { self.matches.sort { $0.sequence < $1.sequence } }
        self.hasMore = last != .max
    }

    private func copy(_ value: UnsafeRawBufferPointer) {
        guard let start = value.baseAddress else { return }
        unsafe self.copies.append(Bytes(start: start.assumingMemoryBound(to: UInt8.self), count: value.count))
    }

    package func nextMatch() throws(SpillError) -> JoinRecord? {
        do throws(RowStateError) {
            if self.hasMore, self.nextIndex == self.matches.count, let last = self.matches.last {
                try self.scan(after: last.sequence)
            }
            guard self.nextIndex < self.matches.count else { return nil }
            let (match, isRight) = (self.matches[self.nextIndex], self.range.isRight)
            self.nextIndex += 1
            guard match.copy.isEmpty else {
                let encoding = self.copies.slice(Int(match.copy.lowerBound), Int(match.copy.upperBound))
                return JoinRecord(isRight: isRight, time: match.time, encoding: encoding)
            }
            let entry = unsafe self.entry(isRight: isRight, time: match.time, sequence: match.sequence)
            guard let value = unsafe try self.rows.get(self.selected, entry), let start = value.baseAddress else {
                throw .invalidJoinEntry
            }
            let encoding = unsafe Bytes(start: start.assumingMemoryBound(to: UInt8.self), count: value.count)
            return JoinRecord(isRight: isRight, time: match.time, encoding: encoding)
        } catch {
            throw SpillError(error)
        }
    }

    // MARK: Checkpoints

    package func freeze(_ checkpoint: Int64, firstIndex: Int) throws(SpillError) -> [StatePiece] {
        let header = unsafe withUnsafeBytes(of: self.lastSequence.bigEndian) { unsafe Array($0) }
        do {
            return try self.rows.freeze(checkpoint, header: header, firstIndex: firstIndex).map { StatePiece($0) }
        } catch {
            throw SpillError(error)
        }
    }

    package func settle(_ checkpoint: Int64, isStored: Bool) { self.rows.settle(checkpoint, isStored: isStored) }

    package func restore(_ chunk: [UInt8]) throws(SpillError) {
        self.waitingCount = nil
        do { try self.rows.restore(chunk) } catch { throw SpillError(error) }
    }

    package func finishRestoring(keeping pieces: [StatePiece]) throws(SpillError) {
        for header in self.rows.restoredHeaders {
            self.lastSequence = max(self.lastSequence, header.reduce(0) { $0 << 8 | UInt64($1) })
        }
        do { try self.rows.finishRestoring(keeping: pieces.map { RowStatePiece($0) }) } catch {
            throw SpillError(error)
        }
    }
}

extension RowStateError {
    fileprivate static var invalidJoinEntry: Self { .damaged("the state of a join has an invalid entry") }
}

extension SpillError {
    init(_ error: RowStateError) {
        self.init({ if case .damaged = error { .corrupt } else { .failed } }(), error.description)
    }
}
