/// The decision whether to send pre-aggregated tables to other processes while they are still small.
///
/// A table that outgrows the processor's caches pays only if its keys repeat before the next checkpoint sends it.
struct TableLoad {
    /// The records in the tables.
    private var recordCount = 0

    /// The records since the last checkpoint, and those of the interval before it.
    private var intervalCount = 0
    private var previousCount = 0

    /// The number of keys up to which tables are kept regardless of their use.
    private static let smallKeyCount = 16_000

    mutating func add(records: Int) {
        (self.recordCount, self.intervalCount) = (self.recordCount + records, self.intervalCount + records)
    }

    mutating func remove(records: Int) { self.recordCount -= records }

    mutating func endInterval() { (self.previousCount, self.intervalCount) = (self.intervalCount, 0) }

    /// Returns whether the records of a whole interval would have each key less than twice.
    func isFutile(keyCount: Int) -> Bool {
        guard keyCount >= Self.smallKeyCount, 2 * keyCount > self.recordCount else { return false }
        // A sample of n records from k keys has about n² / 2k repeats, as in the birthday problem.
        let (records, repeats) = (Double(self.recordCount), Double(self.recordCount - keyCount))
        return repeats * Double(max(self.intervalCount, self.previousCount)) < records * records
    }
}
