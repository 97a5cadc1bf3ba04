internal import MemoryShare
package import WireFormat

/// The records that wait for their turn in a keyed stage or a count window, in sorted runs.
///
/// A run in memory is a received batch with a sorted index. For a checkpoint, or if memory is full, the runs are merged
/// into blocks by key group, and a block becomes a run again when its first record is due. A block has the ``Key`` of
/// each row followed by the row, and its entry is the first key in big-endian order.
///
/// Source: docs/decisions/0222-stored-input-is-merged-by-event-time.md
@safe
package final class RecordSorter {
    package enum Order {
        case eventTime
        /// The ``MergePosition`` of the record of a keyed stage, or of a count window.
        case position
        case windowPosition
    }

    private struct Key: Comparable {
        let time: Int64
        let rank: UInt64
        /// The order of arrival.
        let sequence: UInt64

        static let byteCount: Int = MemoryLayout<Key>.size

        var position: MergePosition { MergePosition(time: self.time, rank: UInt32(truncatingIfNeeded: self.rank)) }

        @inline(__always)
        static func < (left: Key, right: Key) -> Bool {
            guard left.time == right.time else { return left.time < right.time }
            return left.rank == right.rank ? left.sequence < right.sequence : left.rank < right.rank
        }
    }

    @safe
    private struct Entry {
        let key: Key
        let row: RecordRow
    }

    /// The remaining entries of a run, whose memory is owned by the element `slot` of ``runs``.
    @safe
    private struct Head {
        var key: Key
        var entry: UnsafeMutablePointer<Entry>
        let end: UnsafeMutablePointer<Entry>
        let slot: Int
    }

    @safe
    private final class Run {
        let rows: RecordBatch
        let entries: UnsafeMutableBufferPointer<Entry>

        init(_ rows: RecordBatch, capacity: Int) {
            self.rows = rows
            unsafe self.entries = .allocate(capacity: capacity)
        }

        deinit { unsafe self.entries.deallocate() }

        var byteCount: Int { unsafe self.rows.capacity + self.entries.count * MemoryLayout<Entry>.stride + 256 }
    }

    static let pieceName: String = "waiting"
    private static let rowsPerBatch: Int = 256

    /// The number of splits from which their first blocks would fill any budget, and the budget that then applies.
    private static let manySplits: (count: Int, budgetBytes: Int) = (128, 16 << 20)

    private let order: Order
    private var budgetBytes: Int
    private let makeStore: BlockStoreFactory
    private var store: (any BlockStore)?
    /// The first key of each key group's blocks, and the least of those.
    private var firstStored: [Key?] = Array(repeating: nil, count: CompiledStream.keyGroupCount)
    private var leastStored: (key: Key, group: Int)?
    private var heap: [Head] = []
    private var runs: [Run?] = []
    private var freeSlots: [Int] = []
    private var runBytes: Int = 0
    private var sequence: UInt64 = 0
    private let output = RecordBatch(form: .states, capacity: 64 << 10)

    package init(by order: Order, budgetBytes: Int, makeStore: @escaping BlockStoreFactory) {
        (self.order, self.budgetBytes, self.makeStore) = (order, budgetBytes, makeStore)
    }

    var isEmpty: Bool { self.heap.isEmpty && self.leastStored == nil }
    var firstTime: Int64 { min(self.heap.first?.key.time ?? .max, self.leastStored?.key.time ?? .max) }
    var memoryBytes: Int { self.runBytes + (self.store?.metrics.memoryBytes ?? 0) }
    var diskBytes: Int64 { self.store?.metrics.diskBytes ?? 0 }
    private var isFull: Bool { self.runBytes > MemoryShare.scaled(self.budgetBytes) / 4 * 3 }

    // MARK: Runs

    package func add(_ received: RecordBatch) throws(EngineError) {
        guard received.rowCount > 0 else { return }
        let run = Run(received.fitted(ratio: 2), capacity: received.rowCount)
        var (offset, isSorted) = (0, true)
        for index in 0..<received.rowCount {
            let row = unsafe RecordRow(run.rows.base + offset)
            offset += row.size
            let timed: TimedRow
            do { timed = try TimedRow(row) } catch {
                throw .corrupt("cannot decode a record of a keyed stage: \(error)")
            }
            let position: MergePosition = self.order == .windowPosition ? timed.windowPosition : timed.position
            self.sequence += 1
            let time: Int64 = self.order == .eventTime ? timed.time : position.time
            let key = Key(time: time, rank: UInt64(position.rank), sequence: self.sequence)
            if index > 0, unsafe key < run.entries[index - 1].key { isSorted = false }
            unsafe run.entries.initializeElement(at: index, to: Entry(key: key, row: row))
        }
        if unsafe run.entries[0].key.position.split >= Self.manySplits.count, self.order != .eventTime {
            self.budgetBytes = min(self.budgetBytes, Self.manySplits.budgetBytes)
        }
        var entries = unsafe run.entries
        if !isSorted { unsafe entries.sort { $0.key < $1.key } }
        self.push(run, count: received.rowCount)
        if self.isFull { try self.spill() }
    }

    private func push(_ run: Run, count: Int) {
        guard let first = unsafe run.entries.baseAddress else { return }
        let slot: Int = self.freeSlots.popLast() ?? self.runs.count
        if slot == self.runs.count { self.runs.append(run) } else { self.runs[slot] = run }
        self.runBytes += run.byteCount
        self.heap.append(unsafe Head(key: first.pointee.key, entry: first, end: first + count, slot: slot))
        var child: Int = self.heap.count - 1
        while child > 0, self.heap[child].key < self.heap[(child - 1) / 2].key {
            self.heap.swapAt(child, (child - 1) / 2)
            child = (child - 1) / 2
        }
    }

    /// Removes the first entry of the heap, which invalidates its row.
    @inline(__always)
    private func removeFirst() {
        var head: Head = self.heap[0]
        unsafe head.entry += 1
        if unsafe head.entry < head.end {
            head.key = unsafe head.entry.pointee.key
        } else {
            self.runBytes -= self.runs[head.slot].take()?.byteCount ?? 0
            self.freeSlots.append(head.slot)
            head = self.heap.removeLast()
            if self.heap.isEmpty { return }
        }
        var parent: Int = 0
        var heap: [Head] = exchange(&self.heap, with: [])
        defer { self.heap = heap }
        while case var child = 2 &* parent &+ 1, child < heap.count {
            if child &+ 1 < heap.count, heap[child &+ 1].key < heap[child].key { child &+= 1 }
            guard heap[child].key < head.key else { break }
            heap[parent] = heap[child]
            parent = child
        }
        heap[parent] = head
    }

    /// Removes the next records up to a position, and returns them in a batch that is valid until the next call.
    package func next(through limit: MergePosition) throws(EngineError) -> RecordBatch? {
        let output: RecordBatch = self.output
        output.removeAll()
        while output.rowCount < Self.rowsPerBatch {
            if let stored = self.leastStored, self.heap.isEmpty || stored.key < self.heap[0].key {
                guard stored.key.position <= limit else { break }
                // Too many blocks overlap, so they are merged into fewer runs.
                if self.isFull { try self.spill() }
                if let least = self.leastStored { try self.load(least.group) }
            }
            guard !self.heap.isEmpty, self.heap[0].key.position <= limit else { break }
            let row: RecordRow = unsafe self.heap[0].entry.pointee.row
            guard output.hasCapacity(row.size) || output.rowCount == 0 else { break }
            let key = unsafe row.keyBytes > 0 ? row.key : nil
            unsafe output.append(row.a, row.b, key: key, keyBytes: row.keyBytes, payloadBytes: row.payloadBytes)
                .copyMemory(from: row.payload, byteCount: row.payloadBytes)
            self.removeFirst()
        }
        return output.rowCount > 0 ? output : nil
    }

    // MARK: Blocks

    private func openStore() -> any BlockStore {
        let store: any BlockStore = self.store ?? self.makeStore(Self.pieceName, self.budgetBytes / 4)
        self.store = store
        return store
    }

    /// Moves all runs to the store.
    private func spill() throws(EngineError) {
        guard !self.heap.isEmpty else { return }
        let store: any BlockStore = self.openStore()
        // The first blocks of sixteen spills fit in memory together.
        let blockBytes: Int = min(max(self.budgetBytes / 16 / max(store.groups.count, 1), 256), 32 << 10)
        var blocks: [[UInt8]] = Array(repeating: [], count: CompiledStream.keyGroupCount)
        while !self.heap.isEmpty {
            let entry: Entry = unsafe self.heap[0].entry.pointee
            let group: Int = BlockOwner.group(of: KeyWords(a: entry.row.a, b: entry.row.b).hash)
            if blocks[group].count + entry.row.size > blockBytes {
                try self.write(&blocks[group], of: group, to: store)
            }
            unsafe withUnsafeBytes(of: entry.key) { unsafe blocks[group].append(contentsOf: $0) }
            unsafe blocks[group].append(
                contentsOf: UnsafeRawBufferPointer(start: entry.row.base, count: entry.row.size)
            )
            self.removeFirst()
        }
        for group in blocks.indices { try self.write(&blocks[group], of: group, to: store) }
        self.findLeast()
    }

    private func write(_ block: inout [UInt8], of group: Int, to store: any BlockStore) throws(EngineError) {
        guard !block.isEmpty else { return }
        let first: Key = unsafe block.withUnsafeBytes { unsafe $0.loadUnaligned(as: Key.self) }
        self.firstStored[group] = min(self.firstStored[group] ?? first, first)
        var entry = ByteBuffer(capacity: Key.byteCount)
        for field in [first.time, Int64(first.rank), Int64(first.sequence)] { entry.append(ordered: field) }
        do throws(SpillError) {
            try block.withBytes { value throws(SpillError) in
                try store.put(BlockOwner(group: group), entry.bytes, value, time: nil)
            }
        } catch {
            throw .spill(error)
        }
        block.removeAll(keepingCapacity: true)
    }

    /// Returns the first block of a key group, and records its key.
    private func firstBlock(of group: Int) throws(EngineError) -> (entry: Bytes, value: Bytes)? {
        self.store?.open(BlockOwner(group: group), from: nil, to: nil)
        let block: (entry: Bytes, value: Bytes)?
        do { block = try self.store?.next() } catch { throw .spill(error) }
        guard block?.value.count ?? .max > Key.byteCount else { throw Self.damage }
        self.firstStored[group] = block.map { unsafe UnsafeRawPointer($0.value.start).loadUnaligned(as: Key.self) }
        return block
    }

    private func load(_ group: Int) throws(EngineError) {
        guard let block = try self.firstBlock(of: group) else { throw Self.damage }
        let byteCount: Int = block.value.count
        let rows = RecordBatch(form: .states, capacity: byteCount)
        unsafe rows.base.copyMemory(from: block.value.start, byteCount: byteCount)
        let run = Run(rows, capacity: byteCount / (Key.byteCount + RecordBatch.headerBytes))
        var (offset, count) = (0, 0)
        while offset < byteCount {
            let start: Int = min(offset + Key.byteCount, byteCount)
            let rest = unsafe UnsafeRawBufferPointer(start: rows.base + start, count: byteCount - start)
            guard let row = try? unsafe RecordRow(checking: rest) else { throw Self.damage }
            let key: Key = unsafe rows.base.load(fromByteOffset: offset, as: Key.self)
            unsafe run.entries.initializeElement(at: count, to: Entry(key: key, row: row))
            (offset, count) = (start + row.size, count + 1)
        }
        self.push(run, count: count)
        do { try self.store?.remove(BlockOwner(group: group), block.entry) } catch { throw .spill(error) }
        _ = try self.firstBlock(of: group)
        self.findLeast()
    }

    private static var damage: EngineError { .corrupt("cannot decode the waiting records of a keyed stage") }

    private func findLeast() {
        self.leastStored = nil
        for (group, key) in self.firstStored.enumerated() {
            if let key, self.leastStored.map({ key < $0.key }) ?? true { self.leastStored = (key, group) }
        }
    }

    func shrink() throws(EngineError) {
        if self.isFull { try self.spill() }
        do { try self.store?.shrink() } catch { throw .spill(error) }
    }

    // MARK: Checkpoints

    package func freeze(_ checkpoint: Int64, firstIndex: Int) throws(EngineError) -> [StatePiece] {
        if self.isEmpty { self.store = nil }
        try self.spill()
        var header = ByteBuffer()
        header.append(littleEndian: self.sequence)
        do { return try self.store?.freeze(checkpoint, header: header.bytes.array, firstIndex: firstIndex) ?? [] } catch
        {
            throw .spill(error)
        }
    }

    package func settle(_ checkpoint: Int64, isStored: Bool) { self.store?.settle(checkpoint, isStored: isStored) }

    func restore(_ chunk: [UInt8]) throws(EngineError) {
        do { try self.openStore().restore(chunk) } catch { throw .spill(error) }
    }

    func finishRestoring(keeping pieces: [StatePiece]) throws(EngineError) {
        guard let store = self.store else { return }
        let headers: [[UInt8]]
        do { headers = try store.finishRestoring(keeping: pieces) } catch { throw .spill(error) }
        for header in headers {
            guard header.count == 8 else { throw Self.damage }
            self.sequence = max(self.sequence, header.withBytes { $0.littleEndian(UInt64.self, at: 0) })
        }
        for group in store.groups { _ = try self.firstBlock(of: group) }
        self.findLeast()
    }
}
