internal import ConnectorKit

/// The markers of the runs that have written a topic.
///
/// Each is the offset of the group `weir-input-HASH` for partition 0, so deleting the topic deletes it too.
struct WriterGroups: Sendable {
    let topic: String
    let configuration: KafkaConfiguration

    private var partition: TopicPartition { TopicPartition(topic: self.topic, partition: 0) }

    private func directory(for input: String) throws(ConnectorError) -> TopicDirectory {
        try TopicDirectory(self.configuration, group: "weir-input-\(input)", seesUncommitted: true)
    }

    @Sendable func writer(of input: String) throws(ConnectorError) -> Int64? {
        let directory: TopicDirectory = try self.directory(for: input)
        let partitions = try directory.partitions(of: self.topic, waiting: TopicDirectory.propagationTimeout)
        guard try directory.firstPositions(of: partitions) != directory.endPositions(of: partitions) else { return nil }
        do {
            return try directory.committedPositions(of: [self.partition]).first ?? nil
        } catch {
            // A user who may only write the topic cannot keep a marker.
            if error.retry == .never { return nil }
            throw error
        }
    }

    @Sendable func record(_ input: String, writer: Int64) throws(ConnectorError) {
        let directory: TopicDirectory = try self.directory(for: input)
        _ = try directory.partitions(of: self.topic, waiting: TopicDirectory.propagationTimeout)
        do {
            // Unlike a commit, this request has a timeout, and it finds the group's coordinator.
            _ = try directory.committedPositions(of: [self.partition])
            try directory.commit(writer, for: self.partition)
        } catch {
            guard error.retry == .never else { throw error }
            ConnectorCaller.current?.warn?(
                "a later run cannot tell that this one has written the topic: \(error.message)"
            )
        }
    }
}
