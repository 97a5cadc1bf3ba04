/// The librdkafka properties that Weir sets for producers.
enum ProducerProperties {
    /// The default transaction timeout.
    ///
    /// It limits the duration of a delivery, and how long a crashed run's open transaction can block consumers.
    private static let transactionMilliseconds = 300_000

    /// The timeout after which a transactional request is resent to the current leader.
    ///
    /// By default, librdkafka would wait for the whole transaction timeout.
    private static let requestMilliseconds = 30_000

    /// The timeouts that must not exceed the transaction timeout.
    private static let limitedProperties = ["message.timeout.ms", "delivery.timeout.ms", "socket.timeout.ms"]

    /// The default properties, which users may override.
    static let preset = [
        "client.id": "weir",
        "linger.ms": "5",
        // Match the Java client, so that records with the same key go to the same partition regardless of the producer.
        "partitioner": "murmur2_random",
        "queue.buffering.max.kbytes": "65536",
        // A small request must not wait for the acknowledgement of the previous one, which can take 40 ms.
        "socket.nagle.disable": "true",
    ]

    /// The required properties of an at-least-once producer.
    ///
    /// They preserve record order and prevent the producer's internal retries from creating duplicates.
    static let writer = ["enable.idempotence": "true"]

    static let deliveryPreset = Self.preset.merging(
        ["transaction.timeout.ms": "\(Self.transactionMilliseconds)"],
        uniquingKeysWith: { $1 }
    )

    /// Returns the required properties of a transactional producer.
    static func delivery(_ transactionalID: String, _ configuration: KafkaConfiguration) -> [String: String] {
        var required = ["enable.idempotence": "true", "transactional.id": transactionalID]
        let limit = self.transactionMilliseconds(configuration)
        required["socket.timeout.ms"] = configuration.value(of: "socket.timeout.ms") ?? "\(self.requestMilliseconds)"
        for name in self.limitedProperties {
            guard let value = (required[name] ?? configuration.value(of: name)).flatMap({ Int($0) }) else { continue }
            if value > limit { required[name] = "\(limit)" }
        }
        return required
    }

    /// Returns the transaction timeout.
    static func transactionMilliseconds(_ configuration: KafkaConfiguration) -> Int {
        configuration.value(of: "transaction.timeout.ms").flatMap { Int($0) } ?? self.transactionMilliseconds
    }
}
