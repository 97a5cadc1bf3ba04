internal import ConnectorKit
internal import Synchronization

/// The first record that this process has read from each topic, which identifies a log until there is a checkpoint.
final class LogLandmarks: Sendable {
    private let splits = Mutex<[String: StreamSplit]>([:])

    /// The landmarks by topic, each represented as a split that was read up to that record.
    var all: [String: StreamSplit] { self.splits.withLock { $0 } }

    func note(_ partition: TopicPartition, _ message: StreamMessage) {
        guard let time = message.timestamp else { return }
        let split = StreamSplit(name: partition.name, position: message.position + 1, recordTime: time)
        self.splits.withLock { splits in
            if splits[partition.topic] == nil { splits[partition.topic] = split }
        }
    }
}
