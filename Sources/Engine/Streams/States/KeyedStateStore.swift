/// The storage for the keyed state and timers that programs create.
///
/// A key has at most one state and any number of timers at distinct times. Stages are generic over their store,
/// which is either ``MemoryStateStore`` or ``TieredStateStore``. The latter spills to disk when memory is full.
///
/// ## Call sequence
/// Call ``fetch(_:)`` before any other operation on a key, unless ``nextTimer(upTo:)`` returned the key. The key then
/// stays loaded until ``relieve()`` is called.
package protocol KeyedStateStore: CheckpointedKeys, ~Copyable {
    /// Preallocates space for the expected number of keys, if the store is empty and they fit in memory.
    mutating func expect(keyCount: Int)

    /// Prefetches the given key's memory into the CPU cache, ahead of a call to ``fetch(_:)``.
    func prefetch(_ key: StateKey)

    /// Prefetches the memory to which that of ``prefetch(_:)`` leads.
    func prefetchEntry(of key: StateKey)

    /// Loads a key's state and timers, so that later operations on it need no disk access.
    mutating func fetch(_ key: StateKey) throws(SpillError)

    /// Evicts keys to disk if the store exceeds its memory limit.
    mutating func relieve() throws(SpillError)

    /// Returns the state of a key, which is valid until the store changes.
    ///
    /// Without ``fetch(_:)``, it returns nil for a key that is only on disk.
    func state(of key: StateKey) -> StoredState?

    /// Replaces the state of the given key.
    ///
    /// `value` may point into the store. `writtenAt` is the event time from which expiry is measured, and must not be
    /// earlier than that of the previous state.
    mutating func setState(of key: StateKey, to value: Bytes, writtenAt: Int64)

    mutating func removeState(of key: StateKey)

    /// Sets a timer.
    ///
    /// Setting an existing timer has no effect.
    mutating func addTimer(at time: Int64, of key: StateKey)

    /// Returns the earliest timer that is due by the given time, without removing it.
    ///
    /// The timer's key is valid until the store changes.
    mutating func nextTimer(upTo time: Int64) throws(SpillError) -> KeyedTimer?

    /// Removes the timer that ``nextTimer(upTo:)`` last returned.
    ///
    /// Nothing else may be removed between the two calls.
    mutating func removeTimer(_ timer: KeyedTimer)

    /// Removes the key's timer for the given time, if there is one.
    mutating func removeTimer(at time: Int64, of key: StateKey)

    /// Returns the number of timers that a key has.
    func timerCount(of key: StateKey) -> Int

    /// Removes a bounded number of the states that were written at or before the given time.
    ///
    /// - Returns: False if no such states remain.
    mutating func dropSome(writtenUpTo time: Int64) throws(SpillError) -> Bool

    /// Removes the state and the timers of a key.
    mutating func removeAll(of key: StateKey)

    /// The memory use in bytes.
    var bytes: Int { get }

    /// The disk use in bytes.
    var diskBytes: Int64 { get }

    /// Cumulative statistics on the data written to disk, including data that has since been deleted.
    var spills: StateSpills { get }
}

/// A non-owning reference to a key.
@safe
package struct StateKey {
    let words: KeyWords
    /// The address of the key's bytes, or nil if the key is short enough to be stored inline.
    let longKey: UnsafeRawPointer?

    init(_ words: KeyWords, longKey: UnsafeRawPointer?) {
        self.words = words
        unsafe self.longKey = longKey
    }

    /// Returns the key as a FluentAI value, whose text may point into this key's bytes.
    func value(in arena: inout Arena) throws(ValueDecodingError) -> Value {
        // The row's payload is never read.
        let payload = unsafe UnsafeRawPointer(bitPattern: 16).unsafelyUnwrapped
        return try unsafe KeyedRow(key: self.words, longKey: self.longKey, payload: payload).value(in: &arena)
    }

    /// Appends the key to the buffer, encoded as a value.
    func appendEncoding(to buffer: inout ByteBuffer) {
        if self.words.isText { buffer.append(ValueCodec.Mark.string) }
        self.appendBytes(to: &buffer)
    }

    /// Appends the key's raw bytes: its text if it is a string, and otherwise its canonical encoding.
    func appendBytes(to buffer: inout ByteBuffer) {
        if let longKey = unsafe self.longKey {
            let bytes = unsafe Bytes(start: longKey.assumingMemoryBound(to: UInt8.self), count: self.words.count)
            return buffer.append(bytes)
        }
        for index in 0..<self.words.count {
            let word = index < 8 ? self.words.a : self.words.b
            buffer.append(UInt8(truncatingIfNeeded: word >> UInt64(index % 8 * 8)))
        }
    }

    /// Appends the key's two words, followed by the u32 length and the bytes of a long key.
    func append(to buffer: inout ByteBuffer) {
        buffer.append(littleEndian: self.words.a)
        buffer.append(littleEndian: self.words.b)
        guard let longKey = unsafe self.longKey else { return buffer.append(littleEndian: UInt32(0)) }
        buffer.append(littleEndian: UInt32(self.words.count))
        buffer.append(unsafe Bytes(start: longKey.assumingMemoryBound(to: UInt8.self), count: self.words.count))
    }

    init(_ reader: inout StateReader) throws(ValueDecodingError) {
        let words = KeyWords(a: try reader.number(UInt64.self), b: try reader.number(UInt64.self))
        let bytes = try reader.bytes()
        guard words.b != 0, bytes.count == (words.isLong ? words.count : 0) else {
            throw .impossible(offset: reader.offset)
        }
        unsafe self.init(words, longKey: words.isLong ? UnsafeRawPointer(bytes.start) : nil)
    }
}

/// A non-owning reference to the state of a key.
package struct StoredState {
    let value: Bytes
    let writtenAt: Int64
}

/// A timer that is due.
package struct KeyedTimer {
    let key: StateKey
    let time: Int64
    /// The store's internal number for the timer's key.
    let number: Int
}
