import CRdkafka
import ConnectorKit
import Testing

@testable import KafkaConnector

/// Tests of the settings that programs may use.
///
/// They need no broker.
@Suite struct KafkaSettingsTests {
    private static let brokers: [String: SettingValue] = ["brokers": .string("b:9092")]

    @Test func `a zero byte cannot hide a guarded file`() {
        #expect(KafkaProperty.refusal(of: "ssl.key.location", value: "node.key\0.other") == "it contains a zero byte")
    }

    @Test func `calls of other connectors are ignored`() throws {
        let call = ConnectorSettings(name: "distributed-files", arguments: [.string("x")], options: [:])

        #expect(try KafkaConnector(defaults: [:]).makeSource(call) == nil)
        #expect(try KafkaConnector(defaults: [:]).makeSink(call) == nil)
    }

    @Test(arguments: ["kafka-topic", "kafka-stream"])
    func `both connector names can read and write`(name: String) throws {
        let call = ConnectorSettings(name: name, arguments: [.string("clicks")], options: Self.brokers)

        #expect(try KafkaConnector(defaults: [:]).makeSource(call)?.summary == "Kafka topic clicks")
        let sink = try KafkaConnector(defaults: [:]).makeSink(call)
        #expect(sink?.summary == "Kafka topic clicks")
        #expect(sink is any ExactlyOnceSink)
    }

    @Test func `brokers are taken from the call, then from the defaults`() throws {
        let defaults = ["kafka.brokers": "default:1", "kafka.bootstrap.servers": "other:2"]

        #expect(try Self.source([:], defaults).configuration.brokers == "default:1")
        #expect(try Self.source(Self.brokers, defaults).configuration.brokers == "b:9092")
        let list = SettingValue.list([.string("a:1"), .string("b:2")])
        #expect(try Self.source(["brokers": list], defaults).configuration.brokers == "a:1,b:2")
        #expect(try Self.source([:], ["kafka.bootstrap.servers": "s:1"]).configuration.brokers == "s:1")
    }

    /// The library would truncate the value.
    @Test func `a value with a NUL byte is refused`() {
        #expect(NativeConfiguration.verdict(on: "client.id", "weir") == .accepted)
        #expect(NativeConfiguration.verdict(on: "client.id", "weir\0more") != .accepted)
    }

    @Test func `the error for missing brokers explains how to set them`() {
        let error = #expect(throws: ConnectorError.self) { try Self.source([:], ["brokers": "ignored:1"]) }

        #expect(error?.message.contains("-D kafka.brokers=host:port") == true)
        #expect(error?.domain == .user)
    }

    @Test func `the call's properties override the defaults, and required properties override both`() throws {
        let properties: [String: SettingValue] = ["linger.ms": .integer(20), "client.id": .string("mine")]
        let source = try Self.source(
            ["brokers": .string("b:1"), "properties": .map(properties)],
            ["kafka.linger.ms": "10", "kafka.compression.type": "zstd"]
        )

        let all = source.configuration.properties(preset: ["linger.ms": "5"], required: ["client.id": "weir"])

        let expected = ["bootstrap.servers": "b:1", "client.id": "weir", "compression.type": "zstd", "linger.ms": "20"]
        #expect(Dictionary(uniqueKeysWithValues: all.map { ($0.name, $0.value) }) == expected)
        #expect(all.map(\.name) == all.map(\.name).sorted())
    }

    @Test(
        arguments: [
            ([:], "30000", nil), (["transaction.timeout.ms": "20000"], "20000", nil),
            (["socket.timeout.ms": "7000"], "7000", nil), (["message.timeout.ms": "600000"], "30000", "300000"),
            (["message.timeout.ms": "9000"], "30000", nil),
        ] as [([String: String], String, String?)]
    )
    func `no timeout exceeds the transaction timeout, and the request timeout is much shorter`(
        given: [String: String],
        requestMilliseconds: String,
        messageMilliseconds: String?
    ) {
        let configuration = KafkaConfiguration(brokers: "b:1", properties: given)

        let required = ProducerProperties.delivery("job", configuration)

        #expect(required["socket.timeout.ms"] == requestMilliseconds)
        #expect(required["message.timeout.ms"] == messageMilliseconds)
    }

    @Test func `a group comes from the call or the defaults`() throws {
        let named = try Self.source(["brokers": .string("b:1"), "group": .string("g")], ["kafka.group.id": "d"])
        let defaulted = try Self.source(Self.brokers, ["kafka.group.id": "d"])

        #expect(named.configuration.group == "g")
        #expect(defaulted.configuration.group == "d")
        #expect(try Self.source(Self.brokers).configuration.group == nil)
    }

    @Test(arguments: [
        ("enable.auto.commit", "from its checkpoints"), ("transactional.id", "fences the old one"),
        ("enable.idempotence", "never duplicated"), ("acks", "all replicas"), ("auto.offset.reset", ":from"),
        ("bootstrap.servers", ":brokers"), ("group.id", ":group"),
        ("plugin.library.paths", "load plugins or run external commands"),
        ("sasl.kerberos.kinit.cmd", "load plugins or run external commands"), ("dr_msg_cb", "call librdkafka"),
        ("group.instance.id", "assigns the partitions to its subtasks"),
    ])
    func `a property that the guarantees depend on is refused with the reason`(name: String, reason: String) {
        let error = #expect(throws: ConnectorError.self) {
            try Self.source(["brokers": .string("b:1"), "properties": .map([name: .string("1")])])
        }

        #expect(error?.message.contains("\"\(name)\" in :properties cannot be set: ") == true)
        #expect(error?.message.contains(reason) == true, "\(String(describing: error))")
    }

    @Test(arguments: [
        ("compresion.type", SettingValue.string("zstd"), "did you mean \"compression.type\"?"),
        ("zzzz", .integer(1), "is not a librdkafka property"),
        ("linger.ms", .string("soon"), "\"linger.ms\" in :properties: "),
        ("linger.ms", .list([]), "must be a string, a number, true or false"),
    ])
    func `the error for an unknown property or an invalid value names the property`(
        name: String,
        value: SettingValue,
        part: String
    ) {
        let error = #expect(throws: ConnectorError.self) {
            try Self.source(["brokers": .string("b:1"), "properties": .map([name: value])])
        }

        #expect(error?.message.contains(part) == true, "\(String(describing: error))")
    }

    @Test func `an invalid default is reported as a default`() {
        let error = #expect(throws: ConnectorError.self) { try Self.source(Self.brokers, ["kafka.sasl.pasword": "x"]) }

        #expect(error?.message.contains("the default kafka.sasl.pasword is not a librdkafka property") == true)
        #expect(error?.message.contains("did you mean \"sasl.password\"?") == true)
    }

    @Test func `no secret appears in a description, a summary or reflection output`() throws {
        let secret = "correct-horse"
        let properties: [String: SettingValue] = [
            "sasl.password": .string(secret), "ssl.key.password": .string(secret),
            "ssl.keystore.password": .string(secret), "sasl.oauthbearer.config": .string(secret),
            "ssl.key.pem": .string(secret),
        ]
        let options: [String: SettingValue] = ["brokers": .string("b:1"), "properties": .map(properties)]
        let connector = KafkaConnector(defaults: ["kafka.sasl.password": secret])
        let call = ConnectorSettings(name: "kafka-topic", arguments: [.string("clicks")], options: options)
        let source = try #require(try connector.makeSource(call))
        let sink = try #require(try connector.makeSink(call))

        for value in [connector, source, sink] as [Any] {
            var dumped = ""
            dump(value, to: &dumped)
            #expect(!(dumped + "\(value)" + String(reflecting: value)).contains(secret))
        }
        #expect(!(source.summary + sink.summary).contains(secret))
    }

    @Test func `a redaction does not reveal a password that equals the host name`() throws {
        let options: [String: SettingValue] = [
            "brokers": .string("kafka:1"), "properties": .map(["sasl.password": .string("kafka")]),
        ]

        let text = try Self.source(options).configuration.redacted("kafka:1 refused")

        #expect(text == "kafka:1 refused")
    }

    @Test func `no secret appears in an error, even if the library quotes it`() throws {
        let options: [String: SettingValue] = [
            "brokers": .string("b:1"), "properties": .map(["sasl.password": .string("correct-horse")]),
        ]
        let configuration = try Self.source(options).configuration
        let failure = KafkaFailure(RD_KAFKA_RESP_ERR__AUTHENTICATION, detail: "user x with correct-horse refused")

        let error = failure.error("log in", configuration)

        #expect(error.message.contains("user x with … refused"))
        #expect(!error.message.contains("correct-horse"))
    }

    @Test func `a malformed secret is not quoted`() {
        let properties: [String: SettingValue] = [
            "ssl.key.pem": .string("correct-horse"), "security.protocol": .string("ssl"),
        ]

        let error = #expect(throws: ConnectorError.self) {
            let source = try Self.source(["brokers": .string("b:1"), "properties": .map(properties)])
            _ = try source.makeStreamReader {}
            Issue.record("an invalid key was accepted")
        }

        #expect(error?.message.contains("correct-horse") == false, "\(String(describing: error))")
    }

    @Test(arguments: [
        (SettingValue.string("earliest"), StartPosition.earliest), (.string("latest"), .latest),
        (.string("committed"), .committed), (.integer(1_700_000_000_000), .time(1_700_000_000_000)), (.nil, .earliest),
    ])
    func `a start position is a keyword or a time`(value: SettingValue, start: StartPosition) throws {
        #expect(try Self.source(["brokers": .string("b:1"), "group": .string("g"), "from": value]).start == start)
    }

    @Test(arguments: [SettingValue.string("beginning"), .integer(-1), .boolean(true)])
    func `any other start position is refused`(value: SettingValue) {
        let error = #expect(throws: ConnectorError.self) {
            try Self.source(["brokers": .string("b:1"), "from": value])
        }

        #expect(
            error?.message.contains("must be one of 'earliest, 'latest, 'committed, 'committed-or-latest, or a time")
                == true
        )
    }

    @Test func `committed needs a group`() {
        let options: [String: SettingValue] = ["brokers": .string("b:1"), "from": .string("committed")]

        let error = #expect(throws: ConnectorError.self) { try Self.source(options) }

        #expect(error?.message.contains("requires a consumer group; set :group") == true)
    }

    @Test(arguments: ["click stream", "events-.*", "a/b", "..", String(repeating: "x", count: 250)])
    func `an invalid topic name is refused`(name: String) {
        let error = #expect(throws: ConnectorError.self) { try Self.source(Self.brokers, topics: [name]) }

        #expect(error?.message.contains("it is not a valid topic name") == true)
    }

    @Test func `a topic that is named twice is refused`() {
        #expect(throws: ConnectorError.self) { try Self.source(Self.brokers, topics: ["a", "a"]) }
    }

    @Test(arguments: [
        ("a|ab", "ab", true), ("events", "my-events", false), ("events", "events2", false),
        ("events.*", "events2", true), (".*", "__consumer_offsets", false), ("__.*", "__consumer_offsets", true),
    ])
    func `a pattern matches whole names`(pattern: String, name: String, isMatch: Bool) throws {
        #expect(try TopicPattern(pattern).matches(name) == isMatch)
    }

    @Test func `a pattern that is invalid or backtracks excessively is refused`() throws {
        #expect(throws: ConnectorError.self) { try TopicPattern("a(") }
        let endless = try TopicPattern("(a|aa)+(a|aa)+[bc]")
        #expect(throws: ConnectorError.self) { try endless.matches(String(repeating: "a", count: 200)) }
    }

    @Test func `a sink accepts one topic and no source options`() {
        let connector = KafkaConnector(defaults: [:])
        let two = ConnectorSettings(
            name: "kafka-topic",
            arguments: [.string("a"), .string("b")],
            options: Self.brokers
        )
        var options = Self.brokers
        options["from"] = .string("latest")
        let from = ConnectorSettings(name: "kafka-topic", arguments: [.string("a")], options: options)

        #expect(throws: ConnectorError.self) { try connector.makeSink(two) }
        #expect(throws: ConnectorError.self) { try connector.makeSink(from) }
    }

    @Test func `a batch job needs the adapters of the catalogue`() throws {
        let source = try Self.source(Self.brokers)
        let sink = try KafkaSink.make("clicks", brokers: "b:1")

        let read = #expect(throws: ConnectorError.self) {
            try source.enumerateSplits(framing: .stream, targetBytes: 1)
        }
        let written = #expect(throws: ConnectorError.self) { try sink.prepare() }

        #expect(read?.message.contains("from the catalogue") == true)
        #expect(written?.message.contains("from the catalogue") == true)
    }

    @Test func `a sink exposes the program's exactly-once option`() throws {
        let asked = try KafkaSink.make("t", brokers: "b:1", options: ["exactly-once": .boolean(false)])

        #expect(asked.wantsExactlyOnce == false)
        #expect(try KafkaSink.make("t", brokers: "b:1").wantsExactlyOnce == nil)
    }

    private static func source(
        _ options: [String: SettingValue],
        _ defaults: [String: String] = [:],
        topics: [String] = ["clicks"]
    ) throws -> KafkaSource {
        let call = ConnectorSettings(name: "kafka-topic", arguments: topics.map { .string($0) }, options: options)
        return try #require(try KafkaConnector(defaults: defaults).makeSource(call) as? KafkaSource)
    }
}
