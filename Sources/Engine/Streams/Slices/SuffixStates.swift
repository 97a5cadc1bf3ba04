/// The states of a long sliding window that cannot be subtracted, arranged so that a result needs only two merges.
///
/// For each key of each older slice, a node holds the merged states from that slice to the last of the older slices.
/// The newer slices are merged in one table. The nodes are rebuilt when all older slices have left the window.
///
/// Source: Tangwongsan et al., "Low-latency sliding-window aggregation in worst-case constant time", 2017 (two stacks).
final class SuffixStates {
    /// The start of each node's slice, and the key's next node.
    ///
    /// Node 0 ends a list.
    private var nodes: [(start: Int64, next: Int)] = [(.max, 0)]
    /// The states by node number, and each key's first node.
    private let states: SliceBox
    private let heads = SliceBox(WindowLayout([.records]))
    private let newer: SliceBox
    private let columns: [WindowLayout.Column]
    /// The start of the last older slice, and of the last slice of all.
    let boundary: Int64
    private var newest: Int64

    /// The size up to which the nodes may be larger than the slices, as they are if a state grows with its input.
    private static let bytesAllowed: Int = 32 << 20
    private static let growthLimit: Int = 4

    /// Builds the nodes of all tables, or returns nil if they become too large.
    init?(_ tables: ArraySlice<SlicedWindows.KeptSlice>, _ layout: WindowLayout, columns: [WindowLayout.Column]) {
        (self.states, self.newer, self.columns) = (SliceBox(layout), SliceBox(layout), columns)
        self.boundary = tables.last?.start ?? .min
        self.newest = self.boundary
        let limit: Int = tables.reduce(Self.bytesAllowed) { $0 + Self.growthLimit * $1.box.table.bytes }
        var later = ByteBuffer()
        var arena = Arena(limitBytes: SlicedWindows.arenaBytes)
        for table in tables.reversed() {
            var cursor = TableCursor()
            while let row = table.box.table.next(&cursor) {
                let head = unsafe self.heads.table.states(of: row.key, longKey: row.longKey)
                let next: Int = unsafe Int(exchange(&head[0], with: UInt64(self.nodes.count)))
                let target = unsafe self.states.table.states(of: Self.key(self.nodes.count), longKey: nil)
                self.nodes.append((table.start, next))
                let own = unsafe row.payload.assumingMemoryBound(to: UInt64.self)
                unsafe self.states.table.merge(own, of: table.box.table, into: target, columns: columns)
                guard let rest = unsafe self.states.table.existingStates(of: Self.key(next), longKey: nil) else {
                    continue
                }
                // A table cannot merge its own states directly.
                later.removeAll()
                unsafe self.states.table.encode(rest, into: &later)
                do { try unsafe self.states.table.merge(later.bytes, into: target, arena: &arena) } catch { return nil }
            }
            guard self.bytes <= limit else { return nil }
        }
    }

    private static func key(_ node: Int) -> KeyWords { KeyWords(integer: Int64(node)) }

    var bytes: Int { self.states.table.bytes + self.heads.table.bytes + self.newer.table.bytes + 16 * self.nodes.count }

    /// Adds the tables that have entered the window since the last call.
    func add(_ tables: ArraySlice<SlicedWindows.KeptSlice>) {
        let known: Int = tables.lastIndex { $0.start <= self.newest } ?? tables.startIndex - 1
        for table in tables[(known + 1)...] {
            var cursor = TableCursor()
            while let row = table.box.table.next(&cursor) {
                let target = unsafe self.newer.table.states(of: row.key, longKey: row.longKey)
                let own = unsafe row.payload.assumingMemoryBound(to: UInt64.self)
                unsafe self.newer.table.merge(own, of: table.box.table, into: target, columns: self.columns)
            }
            self.newest = table.start
        }
    }

    /// Merges a key's states in the window that has the given start, which must not decrease.
    func merge(_ key: KeyWords, longKey: UnsafeRawPointer?, from start: Int64, into box: SliceBox) {
        let target = unsafe box.table.states(of: key, longKey: longKey)
        if let head = unsafe self.heads.table.existingStates(of: key, longKey: longKey) {
            var node: Int = unsafe Int(head[0])
            while self.nodes[node].start < start { node = self.nodes[node].next }
            unsafe head[0] = UInt64(node)
            unsafe self.states.table.mergeKey(Self.key(node), longKey: nil, into: box, target, columns: self.columns)
        }
        unsafe self.newer.table.mergeKey(key, longKey: longKey, into: box, target, columns: self.columns)
    }
}
