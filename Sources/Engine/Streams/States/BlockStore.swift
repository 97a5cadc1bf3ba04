/// The key or the key group to which an entry of a ``BlockStore`` belongs.
package struct BlockOwner {
    package let bytes: Bytes
    package let hash: UInt64

    package init(bytes: Bytes, hash: UInt64) { (self.bytes, self.hash) = (bytes, hash) }

    /// Creates the owner of a key group's entries, which no key can equal because it has no bytes.
    init(group: Int) {
        let nowhere = unsafe UnsafePointer<UInt8>(bitPattern: 16).unsafelyUnwrapped
        self.init(bytes: unsafe Bytes(start: nowhere, count: 0), hash: UInt64(group) << Self.groupShift)
    }

    private static let groupShift: Int = UInt64.bitWidth - CompiledStream.keyGroupCount.trailingZeroBitCount

    @inline(__always)
    static func group(of hash: UInt64) -> Int { Int(truncatingIfNeeded: hash &>> Self.groupShift) }
}

/// A subtask's ordered entries, which are spilled, checkpointed and rescaled together with their owners.
///
/// The bytes that a method returns are valid until the next call. Isolation: one thread.
package protocol BlockStore: AnyObject {
    /// The key groups of the subtask.
    var groups: Range<Int> { get }

    /// The maximum size of an entry and its value.
    var entryBytesLimit: Int { get }

    /// Adds or replaces an entry. Its `time`, which must not change, determines when ``removeOldest()`` returns it.
    func put(_ owner: BlockOwner, _ entry: Bytes, _ value: Bytes, time: Int64?) throws(SpillError)
    func get(_ owner: BlockOwner, _ entry: Bytes) throws(SpillError) -> Bytes?

    /// Removes an entry that has no time.
    func remove(_ owner: BlockOwner, _ entry: Bytes) throws(SpillError)
    func removeOldest() throws(SpillError) -> (owner: BlockOwner, entry: Bytes, value: Bytes)?

    /// Starts a scan of an owner's entries, which excludes the upper bound.
    func open(_ owner: BlockOwner, from lower: Bytes?, to upper: Bytes?)
    func next() throws(SpillError) -> (entry: Bytes, value: Bytes)?

    /// Computes the size of all entries, in time that is proportional to it.
    func measure() -> Int
    var metrics: StoreMetrics { get }
    func shrink() throws(SpillError)

    /// Returns the pieces of a checkpoint, of which at most two are new.
    func freeze(_ checkpoint: Int64, header: [UInt8], firstIndex: Int) throws(SpillError) -> [StatePiece]
    func settle(_ checkpoint: Int64, isStored: Bool)
    func restore(_ chunk: [UInt8]) throws(SpillError)

    /// Ends a restore, and returns the headers of the subtasks whose chunks were restored.
    func finishRestoring(keeping pieces: [StatePiece]) throws(SpillError) -> [[UInt8]]
}

/// A function that creates an empty store.
///
/// The names of its pieces start with `name`.
package typealias BlockStoreFactory = (_ name: String, _ budgetBytes: Int) -> any BlockStore

extension ByteBuffer {
    /// Appends a number so that the order of the bytes is that of the numbers.
    mutating func append(ordered number: Int64) { self.append(littleEndian: (number ^ .min).byteSwapped) }
}

extension Bytes {
    /// Reads a number that ``ByteBuffer/append(ordered:)`` has written.
    func ordered(at offset: Int) -> Int64 { self.littleEndian(Int64.self, at: offset).byteSwapped ^ .min }
}

extension [UInt8] {
    func withBytes<Result, Failure: Error>(_ body: (Bytes) throws(Failure) -> Result) throws(Failure) -> Result {
        try unsafe self.withUnsafeBufferPointer { buffer throws(Failure) in
            try body(unsafe Bytes(start: buffer.baseAddress ?? BlockOwner(group: 0).bytes.start, count: buffer.count))
        }
    }
}
