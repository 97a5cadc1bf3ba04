/// The offsets that brokers have assigned to one writer's records, which only increase unless a log is replaced.
struct AppendedOffsets: Sendable {
    /// The lowest offset that the next record of each partition can have.
    private var ends: [Int64]

    /// The next report of a batch without offsets, whose records librdkafka numbers upwards from a negative value.
    private var unknown: (partition: Int, offset: Int64)?
    var hasRewound = false

    /// Whether each partition has received a record since ``takeChangedEnds()``, and a list of those that have.
    private var isChanged: [Bool]
    private var changed: [Int] = []

    init(ends: [Int64] = []) { (self.ends, self.isChanged) = (ends, ends.map { _ in false }) }

    mutating func takeChangedEnds() -> [(partition: Int, end: Int64)] {
        for partition in self.changed { self.isChanged[partition] = false }
        return exchange(&self.changed, with: []).map { ($0, self.ends[$0]) }
    }

    mutating func add(_ offset: Int64, in partition: Int) {
        guard offset >= 0, self.unknown?.partition != partition || self.unknown?.offset != offset else {
            self.unknown = (partition, offset &+ 1)
            return
        }
        self.unknown = nil
        guard (0..<TopicDirectory.partitionLimit).contains(partition) else { return }
        while self.ends.count <= partition {
            self.ends.append(0)
            self.isChanged.append(false)
        }
        if !exchange(&self.isChanged[partition], with: true) { self.changed.append(partition) }
        if offset < self.ends[partition] { self.hasRewound = true }
        self.ends[partition] = offset &+ 1
    }
}
