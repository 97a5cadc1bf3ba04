internal import Columns
internal import StreamQuery

/// A per-key buffer for the rows that a rank operator has received since its last state update.
///
/// If the input is append-only, the buffer drops a row as soon as enough buffered rows outrank it.
struct RankBuffer {
    /// A linked list of one key's rows, newest first.
    private struct List {
        var head: Int32 = -1
        var count: Int32 = 0

        /// The number of rows that remained after the last pruning.
        var keptCount: Int32 = 0

        /// The index of the cutoff row, or -1.
        ///
        /// Any row that sorts after the cutoff row's first `cutoffBytes` bytes cannot be in the result.
        var cutoff: Int32 = -1
        var cutoffBytes: Int32 = 0
    }

    /// The number of rows by which a list must grow before it is worth pruning.
    private static let surplusMinimum = 16

    private let step: RankStep
    private let codec: RowCodec
    private let prunes: Bool
    let keepsOneRow: Bool

    private(set) var keys: KeyTable
    private(set) var rows = ByteRows()
    private(set) var weights: [Int64] = []
    private var links: [Int32] = []
    private var lists: [List] = []
    private var scratch: [Int32] = []

    init(_ step: RankStep, _ codec: RowCodec, keyFormBytes: Int, isAppending: Bool) {
        self.step = step
        self.codec = codec
        self.prunes = isAppending
        self.keepsOneRow = isAppending && step.function == .rowNumber && step.ranks == 1...1
        self.keys = KeyTable(suffixBytes: keyFormBytes)
    }

    var contentBytes: Int {
        self.keys.contentBytes + self.rows.contentBytes + 20 * (self.rows.count + self.lists.count)
    }

    /// Returns the prefix of an encoded row that is equal for all rows with the same rank.
    @inline(__always) func peerBytes(of row: Bytes) -> Bytes {
        self.step.function == .rowNumber ? row : row[0..<self.codec.length(ofFirst: self.step.order.count, in: row)]
    }

    mutating func add(_ encoded: ByteRows, keys: StreamKeys, weights: Column?) {
        let (hashes, weights) = (keys.hashes.values, weights?.int64s)
        self.keys.prefetch(hashes, count: encoded.count)
        for index in 0..<encoded.count {
            let (key, row) = (self.keys.number(of: keys.exact(index), hash: hashes[index]), encoded[index])
            if key == self.lists.count { self.lists.append(List()) }
            var list = self.lists[key]
            if list.cutoff >= 0 {
                let cutoff = self.rows[Int(list.cutoff)][0..<Int(list.cutoffBytes)]
                guard row[0..<min(row.count, cutoff.count)].compare(cutoff) <= 0 else { continue }
            }
            self.links.append(self.keepsOneRow ? -1 : list.head)
            self.weights.append(weights?[index] ?? 1)
            list.head = Int32(self.rows.count)
            list.count &+= 1
            self.rows.append(row)
            if self.keepsOneRow { (list.cutoff, list.cutoffBytes) = (list.head, Int32(row.count)) }
            self.lists[key] = list
            let surplus = Int(list.count) &- 2 &* Int(list.keptCount)
            if self.prunes, !self.keepsOneRow, surplus >= Self.surplusMinimum, list.count > self.step.ranks.upperBound {
                self.prune(key)
            }
        }
    }

    /// Returns the most recently added row for a key.
    ///
    /// If the buffer keeps only one row per key, this is the top-ranked row.
    @inline(__always) func lastRow(of key: Int) -> Bytes { self.rows[Int(self.lists[key].head)] }

    /// Fills `numbers` with the indexes of a key's rows, in sort order with ties in arrival order.
    func sortRows(of key: Int, into numbers: inout [Int32]) {
        numbers.removeAll(keepingCapacity: true)
        var number = self.lists[key].head
        while number >= 0 {
            numbers.append(number)
            number = self.links[Int(number)]
        }
        guard numbers.count > 1 else { return }
        numbers.sort { left, right in
            let order = self.rows[Int(left)].compare(self.rows[Int(right)])
            return order == 0 ? left < right : order < 0
        }
    }

    mutating func removeAll() {
        self.keys.removeAll()
        self.rows.removeAll()
        self.weights.removeAll(keepingCapacity: true)
        self.links.removeAll(keepingCapacity: true)
        self.lists.removeAll(keepingCapacity: true)
    }

    private mutating func prune(_ key: Int) {
        var numbers: [Int32] = []
        swap(&numbers, &self.scratch)
        defer { swap(&numbers, &self.scratch) }
        self.sortRows(of: key, into: &numbers)
        var (list, peers, groupCount) = (List(), Bytes.empty, 0)
        for number in numbers {
            let own = self.peerBytes(of: self.rows[Int(number)])
            if list.count == 0 || self.step.function == .rowNumber || !own.equals(peers) {
                let ranksUsed = self.step.function == .denseRank ? groupCount : Int(list.count)
                guard ranksUsed < self.step.ranks.upperBound else {
                    (list.cutoff, list.cutoffBytes) = (list.head, Int32(peers.count))
                    break
                }
                (peers, groupCount) = (own, groupCount + 1)
            }
            self.links[Int(number)] = list.head
            list.head = number
            list.count += 1
        }
        list.keptCount = list.count
        self.lists[key] = list
    }
}
