internal import PathCalls

/// The rules that identify secret and forbidden librdkafka properties.
enum KafkaProperty {
    /// The placeholder that replaces a secret in messages.
    static let redacted = "…"

    /// Returns whether a property's value must be hidden, as for passwords, private keys and tokens.
    static func isSecret(_ name: String) -> Bool {
        let parts = ["password", "passphrase", "secret", "key.pem", "oauthbearer.config", "token"]
        return parts.contains { name.contains($0) }
    }

    /// What a property can make librdkafka do in this process.
    enum Kind: Hashable {
        /// The property neither loads code nor names a file.
        case plain
        case refused(String)
        case file
        /// The property names OpenSSL providers, which are shared libraries.
        case providers
        /// librdkafka inserts the value into the shell command that runs `kinit`, without escaping it.
        case commandArgument(isFile: Bool)
        /// The value is passed to libcurl, which also accepts `file:` URLs.
        case url
        /// Nodes accept only the default value.
        case localOnly(defaultValue: String, reason: String)
    }

    /// Returns the kind of a property, or nil if librdkafka 2.14 does not document it.
    static func kind(of name: String) -> Kind? {
        if let reason = self.refusals[name] { return .refused(reason) }
        if name.hasSuffix("_cb") || self.pointerNames.contains(name) {
            return .refused("it is only for programs that call librdkafka directly")
        }
        return self.checkedKinds[name] ?? (self.plainNames.contains(name) ? .plain : nil)
    }

    /// Returns the reason why a property cannot be set to any value, or nil if it can.
    static func refusal(of name: String) -> String? {
        if case .refused(let reason) = self.kind(ofAlias: name) { reason } else { nil }
    }

    /// Returns the reason why a property that librdkafka accepts cannot have this value, or nil if it can.
    static func refusal(of name: String, value: String, isOnNode: Bool = GuardedPaths.areEnforced) -> String? {
        // librdkafka would use the part before a zero byte, which is not the text that is checked here.
        guard !(name + value).utf8.contains(0) else { return "it contains a zero byte" }
        switch self.kind(ofAlias: name) {
        case nil: return isOnNode ? "nodes accept only the documented properties of librdkafka 2.14" : nil
        case .plain: return nil
        case .refused(let reason): return reason
        case .file: return self.refusal(ofFile: value)
        case .providers:
            let names = value.split(separator: ",").map { $0.split(separator: " ").joined(separator: " ") }
            guard !names.allSatisfy(self.standardProviders.contains) else { return nil }
            return "\(self.loadsCode); the allowed providers are \(self.standardProviders.joined(separator: ", "))"
        case .commandArgument(let isFile):
            // The path of the keytab is quoted in the command, so it may contain spaces.
            let punctuation = (isFile ? "._-+/@ " : "._-+/@").unicodeScalars
            let isLiteral = value.unicodeScalars.allSatisfy {
                !$0.isASCII || $0.properties.isAlphabetic || ("0"..."9").contains($0) || punctuation.contains($0)
            }
            guard isLiteral, value.unicodeScalars.first != "-" else {
                return "its value becomes part of a shell command; use only letters, digits and . _ - + / @, and do "
                    + "not start with -"
            }
            return isFile ? self.refusal(ofFile: value) : nil
        case .url: return isOnNode && !value.lowercased().hasPrefix("https://") ? "nodes accept only an https URL" : nil
        case .localOnly(let defaultValue, let reason): return isOnNode && value != defaultValue ? reason : nil
        }
    }

    /// librdkafka also accepts the properties of a topic with the prefix `topic.`.
    private static func kind(ofAlias name: String) -> Kind? {
        self.kind(of: name) ?? self.kind(of: String(name.trimmingPrefix("topic.")))
    }

    /// Returns the properties under their plain names; a name with the prefix `topic.` takes precedence.
    static func withoutTopicPrefixes(_ properties: [String: String]) -> [String: String] {
        var plain = properties
        for (name, value) in properties where self.kind(of: name) == nil && self.kind(ofAlias: name) != nil {
            plain[name] = nil
            plain[String(name.trimmingPrefix("topic."))] = value
        }
        return plain
    }

    private static func refusal(ofFile path: String) -> String? {
        GuardedPaths.include(path) ? "programs cannot open the files of their node; give the job its own file" : nil
    }

    private static let loadsCode = "a program is not allowed to load plugins or run external commands"

    /// The providers that are part of OpenSSL.
    private static let standardProviders = ["base", "default", "fips", "legacy"]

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
        ("only Java clients have it; set sasl.username and sasl.password instead", ["sasl.jaas.config"]),
        ("every delivery must be reported", ["delivery.report.only.error"]),
        ("the end of a partition must be reported", ["enable.partition.eof"]),
        (
            KafkaProperty.loadsCode,
            ["plugin.library.paths", "ssl.engine.location", "sasl.kerberos.kinit.cmd"]
        ),
        (
            "each reader would get its own mock brokers; start a broker separately and specify it with :brokers",
            ["test.mock.num.brokers"]
        ),
        ("events are received through librdkafka's queues", ["enabled_events", "log.queue"]),
    ]
}
