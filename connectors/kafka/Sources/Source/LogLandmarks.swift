internal import ConnectorKit
internal import Synchronization

/// The first record that this process has read from each topic.
///
/// These reference records are used to detect a recreated topic before the first checkpoint.
final class LogLandmarks: Sendable {
    private let splits = Mutex<[String: StreamSplit]>([:])

    /// The first record read from each topic, represented as a split that has been read up to and including that
    /// record.
    var all: [String: StreamSplit] { self.splits.withLock { $0 } }

    func note(_ partition: TopicPartition, _ message: StreamMessage) {
        guard let time = message.timestamp else { return }
        let split = StreamSplit(name: partition.name, position: message.position + 1, recordTime: time)
        self.splits.withLock { splits in
            if splits[partition.topic] == nil { splits[partition.topic] = split }
        }
    }
}
