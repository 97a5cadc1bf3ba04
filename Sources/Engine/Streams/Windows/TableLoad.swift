/// The decision whether to send pre-aggregated tables to other processes while they are still small.
///
/// A table that outgrows the processor's caches pays only if its keys repeat before the next checkpoint sends it.
struct TableLoad {
    private var recordCount = 0
    private var entryCount = 0

    /// The records since the last checkpoint, and those of the interval before it.
    private var intervalCount = 0
    private var previousCount = 0

    /// The number of entries up to which tables are kept regardless of their use.
    private static let smallEntryCount = 16_000

    mutating func add(records: Int, entries: Int) {
        (self.recordCount, self.entryCount) = (self.recordCount + records, self.entryCount + entries)
        self.intervalCount += records
    }

    mutating func remove(records: Int, entries: Int) {
        (self.recordCount, self.entryCount) = (self.recordCount - records, self.entryCount - entries)
    }

    mutating func endInterval() { (self.previousCount, self.intervalCount) = (self.intervalCount, 0) }

    /// Whether the records of a whole interval would repeat each entry less than twice.
    var isFutile: Bool {
        guard self.entryCount >= Self.smallEntryCount else { return false }
        // A sample of n records from k entries has about n² / 2k repeats, as in the birthday problem.
        let (records, repeats) = (Double(self.recordCount), Double(self.recordCount - self.entryCount))
        return 2 * self.entryCount > self.recordCount
            && repeats * Double(max(self.intervalCount, self.previousCount)) < records * records
    }
}

extension SliceTable {
    /// The number of keys, or that of the distinct values of one aggregate if it is greater.
    var entryCount: Int { self.distincts.reduce(self.keyCount) { max($0, $1.count) } }
}
