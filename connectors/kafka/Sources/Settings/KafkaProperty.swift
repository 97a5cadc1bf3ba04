/// The rules that identify secret and forbidden librdkafka properties by name.
enum KafkaProperty {
    /// The placeholder that replaces a secret in messages.
    static let redacted = "…"

    /// Returns whether a property's value must be hidden, as for passwords, private keys and tokens.
    static func isSecret(_ name: String) -> Bool {
        let parts = ["password", "secret", "key.pem", "oauthbearer.config", "token"]
        return parts.contains { name.contains($0) }
    }

    /// Returns the reason why a property cannot be set, or nil if it can.
    static func refusal(of name: String) -> String? {
        if let reason = self.refusals[name] { return reason }
        if name.hasSuffix("_cb") || name == "opaque" || name == "interceptors" || name == "default_topic_conf" {
            return "it is only for programs that call librdkafka directly"
        }
        return nil
    }

    private static let refusals: [String: String] = {
        var refusals: [String: String] = [:]
        for (reason, names) in KafkaProperty.reasons {
            for name in names { refusals[name] = reason }
        }
        return refusals
    }()

    private static let reasons: [(String, [String])] = [
        ("use :brokers to specify the brokers", ["bootstrap.servers", "metadata.broker.list"]),
        ("use :group to specify the consumer group", ["group.id"]),
        (
            "a job resumes from its checkpoints, never from automatically committed offsets",
            ["enable.auto.commit", "auto.commit.enable", "auto.commit.interval.ms", "enable.auto.offset.store"]
        ),
        (
            "use :from to choose where a new job starts; a job never resets its offsets automatically",
            ["auto.offset.reset"]
        ),
        (
            "a job assigns the partitions to its subtasks itself",
            ["group.instance.id", "partition.assignment.strategy"]
        ),
        (
            "writes must be acknowledged by all replicas and never duplicated by a retry",
            ["acks", "request.required.acks", "enable.idempotence", "enable.gapless.guarantee", "queuing.strategy"]
        ),
        ("the transactional ID is derived from the job, so that a new run fences the old one", ["transactional.id"]),
        ("every delivery must be reported", ["delivery.report.only.error"]),
        ("the end of a partition must be reported", ["enable.partition.eof"]),
        (
            "a program is not allowed to load plugins or run external commands",
            ["plugin.library.paths", "ssl.engine.location", "sasl.kerberos.kinit.cmd"]
        ),
        (
            "each reader would get its own mock brokers; start a broker separately and specify it with :brokers",
            ["test.mock.num.brokers"]
        ),
        ("events are received through librdkafka's queues", ["enabled_events", "log.queue"]),
    ]
}
