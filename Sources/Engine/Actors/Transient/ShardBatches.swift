/// The buffers in which a shard collects its messages for each of the other shards during a round.
@safe
struct ShardBatches: ~Copyable {
    private let buffers: UnsafeMutablePointer<ByteBuffer>
    private let count: Int

    /// The total capacity that the buffers retain between rounds.
    private static var keptBytes: Int { 1 << 20 }

    init(shardCount: Int) {
        self.count = shardCount
        unsafe self.buffers = .allocate(capacity: shardCount)
        for shard in 0..<shardCount { unsafe (self.buffers + shard).initialize(to: ByteBuffer()) }
    }

    deinit {
        unsafe self.buffers.deinitialize(count: self.count)
        unsafe self.buffers.deallocate()
    }

    @inline(__always)
    mutating func append(_ row: Bytes, for shard: Int) { unsafe self.buffers[shard].append(row) }

    /// Removes the batches that are not empty, and calls `body` with each one and its shard.
    mutating func take(_ body: (Int, [UInt8]) -> Void) {
        for shard in 0..<self.count where unsafe self.buffers[shard].count > 0 {
            body(shard, unsafe self.buffers[shard].bytes.array)
            unsafe self.buffers[shard].removeAll(capacityLimit: Self.keptBytes / self.count)
        }
    }
}
