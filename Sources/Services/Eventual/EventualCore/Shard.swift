internal import Engine

/// The keys in one bucket of a collection, stored as an observed-remove map without tombstones.
///
/// The causal context holds the dot (the unique identifier) of every write that the shard has seen. A dot that is in
/// the context but not in any cell was superseded or removed, so a removal needs no record of its own and an old copy
/// of the cell is never accepted again.
///
/// Source: Almeida, Shoker, Baquero, "Delta State Replicated Data Types", 2018.
struct Shard: Sendable {
    /// A callback that reports a changed value to watchers.
    typealias Observer = (_ key: [UInt8], _ value: EventualValue?) -> Void

    let bucket: Int
    private(set) var table = EntryTable()
    private(set) var context = DotSet()
    private(set) var byteCount = 0
    private var cellDigest: UInt64 = 0

    /// The sequence number of this node's latest write.
    ///
    /// `published` is the sequence number of the latest write that has been included in a delta.
    private(set) var issued: UInt64 = 0
    private var published: UInt64 = 0

    /// Whether this node has incremented a key in this shard.
    ///
    /// If so, the shard is never evicted, because the node's next increment must build on its previous total.
    private(set) var hasCounted = false

    /// The keys with local writes that have not yet been added to a replication delta.
    private var dirtyKeys: [HashedKey] = []
    private var superseded = DotSet()

    /// The time of the next scan for expired cells.
    private(set) var nextExpiry = Cell.never

    var changedAt = Int64.min / 2
    var pulledAt = Int64.min / 2
    var usedAt = Int64.min / 2

    /// The identifier of the pending handoff that a replica must acknowledge, or 0 if there is none.
    var handoff: UInt64 = 0

    init(bucket: Int) { self.bucket = bucket }

    var isDirty: Bool { !self.dirtyKeys.isEmpty }

    /// A digest of the writes and removals that the shard has seen, or 0 if it has seen none.
    ///
    /// Shards with the same history have the same digest.
    var digest: UInt64 {
        self.context.isEmpty ? 0 : mix(mix(self.context.digest &+ UInt64(self.bucket)) &+ self.cellDigest)
    }

    /// The interval between scans of the shard, which grows with its size to keep the amortised cost of scanning
    /// constant.
    var scanMilliseconds: Int64 { 4 * Int64(self.table.entries.count) }

    @inline(__always)
    func cells(of key: HashedKey) -> [Cell] { self.table.index(of: key).map { self.table.entries[$0].cells } ?? [] }

    // MARK: Local writes

    /// Increments this node's counter cell in place, which is possible only until the cell is published in a delta.
    @inline(__always)
    mutating func incrementInPlace(_ key: HashedKey, by amount: Int128, writer: UInt64) -> Bool {
        guard let index = self.table.index(of: key), let own = self.table.entries[index].cells.latestCount(of: writer),
            self.table.entries[index].cells[own].dot.sequence > self.published,
            case .count(let total, let since) = self.table.entries[index].cells[own].content
        else { return false }
        self.table.entries[index].cells[own].content = .count(total: total &+ amount, since: since)
        return true
    }

    mutating func increment(_ key: HashedKey, by amount: Int128, writer: UInt64) {
        let index = self.table.index(of: key) ?? self.table.insert(key)
        let cells = self.table.entries[index].cells
        var content = Cell.Content.count(total: amount, since: self.issued + 1)
        if let own = cells.latestCount(of: writer), case .count(let total, let since) = cells[own].content {
            content = .count(total: total &+ amount, since: since)
        }
        self.hasCounted = true
        self.write([content], at: index, writer: writer) { $0.isCount && $0.dot.writer == writer }
    }

    mutating func put(_ key: HashedKey, _ content: Cell.Content, writer: UInt64) {
        let index = self.table.index(of: key) ?? self.table.insert(key)
        self.write([content], at: index, writer: writer, superseding: \.isValue)
    }

    /// Removes a key's values and resets the counter cells that this shard has seen for it.
    mutating func remove(_ key: HashedKey, writer: UInt64) {
        guard let index = self.table.index(of: key) else { return }
        let cells = self.table.entries[index].cells
        var resets: [Cell.Content] = []
        var observed: [UInt64: UInt64] = [writer: .max]
        for (position, cell) in cells.enumerated() where cell.dot.writer != writer {
            guard case .count(let total, _) = cell.content, cells.remainder(at: position) != nil else { continue }
            resets.append(.reset(cell.dot, total: total))
            observed[cell.dot.writer] = cell.dot.sequence
        }
        self.write(resets, at: index, writer: writer) { cell in
            if let target = cell.target { return target.sequence < observed[target.writer] ?? 0 }
            return cell.isValue || cell.dot.writer == writer
        }
    }

    /// Deletes this node's counter cell and its reset cells once the counter has been completely reset.
    ///
    /// Only the writer can know that no later increment builds on the total.
    private mutating func pruneCount(at index: Int, writer: UInt64) {
        let cells = self.table.entries[index].cells
        guard cells.contains(where: { $0.target?.writer == writer }),
            cells.latestCount(of: writer).flatMap({ cells.remainder(at: $0) }) == nil
        else { return }
        self.write([], at: index, writer: writer) {
            $0.target?.writer == writer || $0.isCount && $0.dot.writer == writer
        }
    }

    /// Removes the values that have expired.
    mutating func expire(at now: Int64, writer: UInt64, observer: Observer?) {
        var next = Cell.never
        for index in self.table.entries.indices {
            let before = self.table.entries[index].cells
            if before.contains(where: { $0.expiry <= now }) {
                self.write([], at: index, writer: writer) { $0.expiry <= now }
                self.report(index, before: before, to: observer)
            }
            for cell in self.table.entries[index].cells { next = min(next, cell.expiry) }
        }
        self.nextExpiry = max(next, now + self.scanMilliseconds)
    }

    private mutating func write(
        _ contents: [Cell.Content],
        at index: Int,
        writer: UInt64,
        superseding isSuperseded: (Cell) -> Bool
    ) {
        var cells: [Cell] = []
        for cell in self.table.entries[index].cells {
            if isSuperseded(cell) { self.superseded.insert(cell.dot) } else { cells.append(cell) }
        }
        guard !contents.isEmpty || cells.count < self.table.entries[index].cells.count else { return }
        for content in contents {
            self.issued += 1
            let dot = Dot(writer: writer, sequence: self.issued)
            self.context.insert(dot)
            cells.append(Cell(dot: dot, content: content))
        }
        self.setCells(cells, at: index)
        guard !exchange(&self.table.entries[index].isDirty, with: true) else { return }
        self.dirtyKeys.append(self.table.entries[index].key)
    }

    private mutating func setCells(_ cells: [Cell], at index: Int) {
        let keyBytes = self.table.entries[index].key.bytes.count + Cell.overheadBytes
        if !self.table.entries[index].cells.isEmpty { self.byteCount -= keyBytes }
        for cell in self.table.entries[index].cells {
            self.cellDigest &-= cell.dot.digest
            self.byteCount -= cell.byteCount
        }
        if !cells.isEmpty { self.byteCount += keyBytes }
        for cell in cells {
            self.cellDigest &+= cell.dot.digest
            self.byteCount += cell.byteCount
            self.nextExpiry = min(self.nextExpiry, cell.expiry)
        }
        self.table.entries[index].cells = cells.count > 1 ? cells.sorted { $0.dot < $1.dot } : cells
    }

    private func report(_ index: Int, before: [Cell], to observer: Observer?) {
        guard let observer else { return }
        let value = self.table.entries[index].cells.watchedValue
        if value != before.watchedValue { observer(self.table.entries[index].key.bytes, value) }
    }

    // MARK: Deltas

    /// Returns a delta with the local writes made since the previous call.
    mutating func takeDelta() -> ShardDelta {
        var delta = ShardDelta(bucket: self.bucket, removed: exchange(&self.superseded, with: DotSet()))
        for key in exchange(&self.dirtyKeys, with: []) {
            guard let index = self.table.index(of: key) else { continue }
            delta.entries.append(ShardDelta.Entry(key: key, cells: self.table.entries[index].cells))
            self.table.entries[index].isDirty = false
            if self.table.entries[index].cells.isEmpty { self.table.remove(at: index) }
        }
        self.published = self.issued
        return delta
    }

    /// Returns the next page of data that is missing from a peer whose causal context is `known`.
    ///
    /// A page holds about `bytesLimit` bytes.
    ///
    /// Only the last page covers all keys. Removals are sent with the last page, so that no removal arrives before the
    /// write that replaces the removed cell.
    func delta(since known: DotSet, bytesLimit: Int = .max) -> ShardDelta {
        var delta = ShardDelta(bucket: self.bucket)
        var live: [Dot] = []
        var byteCount = 0
        for entry in self.table.entries {
            for cell in entry.cells { live.append(cell.dot) }
            guard !entry.cells.allSatisfy({ known.contains($0.dot) }) else { continue }
            guard byteCount < bytesLimit else { return delta }
            let missing = ShardDelta.Entry(key: entry.key, cells: entry.cells)
            byteCount += missing.byteCount
            delta.entries.append(missing)
        }
        (delta.removed, delta.coversAllKeys) = (self.context.subtracting(live), true)
        return delta
    }

    /// Returns a delta that updates one key on a node that already has the cells listed in `known`.
    func delta(of key: HashedKey, known: [Dot]) -> ShardDelta {
        let cells = self.cells(of: key)
        let removed = known.filter { dot in self.context.contains(dot) && !cells.contains { $0.dot == dot } }
        return ShardDelta(
            bucket: self.bucket,
            entries: [ShardDelta.Entry(key: key, cells: cells)],
            removed: DotSet(removed)
        )
    }

    /// Merges a delta, and returns whether the shard changed.
    ///
    /// If `writer` is given, this also deletes that writer's counter cells that the delta has completely reset, as a
    /// local write.
    @discardableResult
    mutating func merge(_ delta: ShardDelta, writer: UInt64? = nil, observer: Observer? = nil) -> Bool {
        let digest = self.digest
        for entry in delta.entries {
            let added = entry.cells.filter { !self.context.contains($0.dot) }
            guard let index = self.table.index(of: entry.key) ?? (added.isEmpty ? nil : self.table.insert(entry.key))
            else { continue }
            for cell in added { self.context.insert(cell.dot) }
            self.merge(added, removing: delta.removed, at: index, writer: writer, observer: observer)
        }
        if delta.coversAllKeys, !delta.removed.isEmpty {
            // Iterate backwards, because removing an entry moves the last one into its position.
            for index in self.table.entries.indices.reversed() {
                self.merge([], removing: delta.removed, at: index, writer: writer, observer: observer)
            }
        }
        self.context = self.context.union(delta.removed)
        return self.digest != digest
    }

    private mutating func merge(_ added: [Cell], removing: DotSet, at index: Int, writer: UInt64?, observer: Observer?)
    {
        let before = self.table.entries[index].cells
        guard !added.isEmpty || before.contains(where: { removing.contains($0.dot) }) else { return }
        self.setCells((before + added).filter { !removing.contains($0.dot) }, at: index)
        if let writer { self.pruneCount(at: index, writer: writer) }
        self.report(index, before: before, to: observer)
        if self.table.entries[index].cells.isEmpty, !self.table.entries[index].isDirty { self.table.remove(at: index) }
    }

    // MARK: Storage

    mutating func restore(issued: UInt64, hasCounted: Bool) {
        self.issued = max(self.issued, issued)
        self.published = self.issued
        self.hasCounted = self.hasCounted || hasCounted
    }

    /// Discards the cells together with the causal context, so that other nodes do not treat the cells as removed.
    mutating func evict() {
        let issued = self.issued
        self = Shard(bucket: self.bucket)
        self.restore(issued: issued, hasCounted: false)
    }
}
