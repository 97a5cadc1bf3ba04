internal import ConnectorKit
internal import Synchronization

/// The check that a sink's topic still has its earlier records, which all writers of the sink in a process share.
///
/// Isolation: any thread.
final class OutputWitness: Sendable {
    /// The time for finding the end offsets, after which only the offsets of this run's records are compared.
    private static let timeout = Duration.seconds(2)

    private let topic: String
    private let state = Mutex<(ends: [Int64], caller: ConnectorCaller?)>(([], nil))

    init(topic: String) { self.topic = topic }

    /// Notes the topic's end offsets unless they are known, and reports later losses to the current caller.
    func start(_ configuration: KafkaConfiguration) {
        guard let caller = ConnectorCaller.current, self.state.withLock({ $0.caller == nil }) else { return }
        let ends = try? self.ends(configuration)
        // The caller's test for cancellation refers to the job, which owns the sink.
        self.state.withLock { $0.caller = ConnectorCaller(warn: caller.warn) { false } }
        self.raise(to: ends ?? [])
    }

    private func raise(to ends: [Int64]) {
        self.state.withLock { state in
            state.ends += ends.dropFirst(state.ends.count)
            for (partition, end) in ends.enumerated() { state.ends[partition] = max(state.ends[partition], end) }
        }
    }

    var outputEnds: OutputEnds { OutputEnds(current: { self.state.withLock { $0.ends } }, restore: self.raise) }

    private func ends(_ configuration: KafkaConfiguration) throws(ConnectorError) -> [Int64] {
        let directory = try TopicDirectory(configuration, timeout: Self.timeout)
        return try directory.endPositions(of: try directory.partitions(of: self.topic))
    }

    /// The offsets with which a new writer compares those of its records.
    var offsets: AppendedOffsets { AppendedOffsets(ends: self.state.withLock { $0.ends }) }

    /// Warns if the brokers have given one of a producer's records an offset that had been used before.
    func check(_ notices: ClientNotices) {
        let (changes, hasRewound) = (notices.takeChangedEnds(), notices.takeRewind())
        guard hasRewound || !changes.isEmpty else { return }
        self.state.withLock { state in
            if hasRewound { state.ends = [] }
            for (partition, end) in changes {
                while state.ends.count <= partition { state.ends.append(0) }
                state.ends[partition] = end
            }
        }
        guard hasRewound else { return }
        self.state.withLock { $0.caller }?.reportLoss(
            "the offsets of Kafka topic \(self.topic) have moved backwards, so it was recreated or truncated, and lacks "
                + "earlier output; to write that output again, start the job without its checkpoints"
        )
    }
}
