/// The librdkafka properties that Weir sets for consumers.
enum ConsumerProperties {
    /// The consumer group name that is used if none is specified.
    ///
    /// Offsets are never committed to this group.
    static let unnamedGroup = "weir"

    private static let queueBackoff = (name: "fetch.queue.backoff.ms", value: "10")

    /// Whether the library can recheck a full queue sooner than after one second, which needs version 2.2.
    static let hasQueueBackoff = NativeConfiguration.verdict(on: queueBackoff.name, queueBackoff.value) == .accepted

    /// The default properties, which users may override.
    static let preset: [String: String] = {
        var properties = [
            "client.id": "weir",
            "isolation.level": "read_committed",
            "check.crcs": "true",
            "queued.max.messages.kbytes": "65536",
            "queued.min.messages": "1000000",
        ]
        if Self.hasQueueBackoff { properties[Self.queueBackoff.name] = Self.queueBackoff.value }
        return properties
    }()

    /// The memory between which a reader's prefetched messages stay.
    private static let prefetchBytesRange = (8 << 20)...(48 << 20)

    /// The size of a response, which is little more than the library's minimum.
    ///
    /// A whole response joins the queue, where small compressed messages take thirty times their size.
    private static let fetchBytes = 1 << 20

    /// The memory that librdkafka needs for a prefetched message, besides its content.
    static let messageOverheadBytes = 320

    /// The memory of the messages after which a reader makes an older library recheck its queue.
    static let refillBytes = prefetchBytesRange.lowerBound / 8

    /// The properties with which a user asks for other sizes, and which a small `fetch.max.bytes` would contradict.
    private static let sizeNames: [String] = [
        "message.max.bytes", "fetch.message.max.bytes", "max.partition.fetch.bytes", "queued.max.messages.kbytes",
    ]

    /// Returns the defaults of a reader that may prefetch about `memoryBytes`.
    ///
    /// `freshness` is that of a view, because some brokers delay a fetch even if records arrive meanwhile.
    static func preset(freshness: Int64?, memoryBytes: Int, _ configuration: KafkaConfiguration) -> [String: String] {
        let limit = min(max(memoryBytes, self.prefetchBytesRange.lowerBound), self.prefetchBytesRange.upperBound)
        var properties = self.preset
        properties["queued.max.messages.kbytes"] = String(limit / 2 / 1_024)
        properties["queued.min.messages"] = String(limit / 2 / self.messageOverheadBytes)
        if self.sizeNames.allSatisfy({ configuration.value(of: $0) == nil }) {
            properties["fetch.max.bytes"] = String(self.fetchBytes)
        }
        if let freshness, freshness < 500 { properties["fetch.wait.max.ms"] = String(freshness / 2) }
        return properties
    }

    /// Returns the properties of a client that queries topic metadata and offsets.
    ///
    /// `group` is needed to query a consumer group's offsets.
    static func observer(group: String?) -> [String: String] {
        var properties = ["enable.auto.commit": "false", "allow.auto.create.topics": "false"]
        properties["group.id"] = group
        return properties
    }

    /// Returns the properties of a client that reads from assigned positions and never resets them automatically.
    static func reader(group: String?) -> [String: String] {
        [
            "group.id": group ?? self.unnamedGroup,
            "enable.auto.commit": "false",
            "enable.auto.offset.store": "false",
            "enable.partition.eof": "true",
            "auto.offset.reset": "error",
        ]
    }

    /// Returns the properties of a client that fetches individual records to verify that a topic has not been replaced.
    static func witness(group: String?) -> [String: String] {
        var properties = self.reader(group: group)
        // librdkafka counts its own events against this limit, and postpones a fetch by up to a second at the limit.
        properties["queued.min.messages"] = "1000000"
        // Brokers send a whole batch even if it exceeds this limit.
        properties["fetch.message.max.bytes"] = "1"
        // A check must wait for the response to the last fetch of the previous check.
        properties["fetch.wait.max.ms"] = "10"
        return properties
    }
}
