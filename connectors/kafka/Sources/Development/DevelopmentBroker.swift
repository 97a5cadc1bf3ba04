internal import CRdkafka
public import ConnectorKit

/// An in-process Kafka broker for trying out programs.
///
/// It keeps records in memory and does not implement transactions.
///
/// It keeps 5 MiB per partition, and drops the oldest records of a full partition.
// SAFETY: both handles are set once, and librdkafka's functions on them may be called from any thread.
@safe
public final class DevelopmentBroker: @unchecked Sendable {
    /// The number of partitions of each created topic.
    ///
    /// A topic holds at most `partitionCount` × 5 MiB.
    public static let partitionCount = 16

    /// The number of bytes that can be written to a topic before its oldest records may be dropped.
    ///
    /// The value includes a margin for unevenly filled partitions.
    public static let topicBytesLimit: Int64 = Int64(partitionCount) * (5 << 20) / 2

    /// The setting whose address replaces the brokers of every topic.
    package static let setting = "weir.development-broker"

    private let client: OpaquePointer
    private let cluster: OpaquePointer

    /// Starts a broker with the given topics on a free loopback port.
    ///
    /// Throws if librdkafka cannot start it.
    public convenience init(topics: [String]) throws(ConnectorError) {
        try self.init(topics: topics, partitionCount: Self.partitionCount)
    }

    package init(topics: [String], partitionCount: Int) throws(ConnectorError) {
        let settings = unsafe rd_kafka_conf_new()
        unsafe rd_kafka_conf_set_log_cb(settings) { _, _, _, _ in }
        guard let client = unsafe rd_kafka_new(RD_KAFKA_PRODUCER, settings, nil, 0) else {
            throw Self.failure("librdkafka could not create a client")
        }
        guard let cluster = unsafe rd_kafka_mock_cluster_new(client, 1) else {
            unsafe rd_kafka_destroy(client)
            throw Self.failure("librdkafka could not create a mock cluster")
        }
        unsafe self.client = client
        unsafe self.cluster = cluster
        for topic in topics {
            let code = unsafe rd_kafka_mock_topic_create(cluster, topic, Int32(partitionCount), 1)
            guard code == RD_KAFKA_RESP_ERR_NO_ERROR || code == RD_KAFKA_RESP_ERR_TOPIC_ALREADY_EXISTS else {
                throw Self.failure("topic \(topic) could not be created (error \(code.rawValue))")
            }
        }
    }

    deinit {
        unsafe rd_kafka_mock_cluster_destroy(self.cluster)
        unsafe rd_kafka_destroy(self.client)
    }

    /// The address that clients connect to, as `host:port`.
    public var brokers: String {
        unsafe rd_kafka_mock_cluster_bootstraps(self.cluster).map { unsafe String(cString: $0) } ?? ""
    }

    private static func failure(_ reason: String) -> ConnectorError {
        ConnectorError(.external, retry: .never, "cannot start the development broker: \(reason)")
    }
}
