internal import ConnectorKit
internal import Synchronization

/// The partitions that a job can choose, which are those that its topic has at the start of the run.
///
/// A producer refuses a partition that was added after it had read the topic's metadata, so the number stays fixed.
///
/// Isolation: any thread.
final class AvailablePartitions: Sendable {
    private let topic: String
    private let configuration: KafkaConfiguration
    private let known = Mutex<Int?>(nil)

    init(topic: String, _ configuration: KafkaConfiguration) {
        (self.topic, self.configuration) = (topic, configuration)
    }

    func start(count: Int) { self.known.withLock { $0 = count } }

    /// Returns the number of partitions, and blocks on the brokers if this process does not know it yet.
    func count() throws(ConnectorError) -> Int {
        if let count = self.known.withLock({ $0 }) { return count }
        let timeout = TopicDirectory.propagationTimeout
        let count = try TopicDirectory(self.configuration).partitions(of: self.topic, waiting: timeout).count
        self.start(count: count)
        return count
    }

    /// Throws if a record from `first` on has a chosen partition that does not exist.
    func check(_ records: OutputBlock, from first: Int) throws(ConnectorError) {
        guard records.hasHeaders else { return }
        var available: Int?
        for index in first..<records.count {
            guard let partition = records.chosenPartition(index) else { continue }
            let count = if let available { available } else { try self.count() }
            available = count
            guard partition < 0 || partition >= Int64(count) else { continue }
            let reason = OutputPartitioning.absence(of: partition, among: count)
            throw ConnectorError(.user, retry: .never, "cannot write to topic \(self.topic): \(reason)")
        }
    }
}
