import CRdkafka
import ConnectorKit
import Foundation
import KafkaTestKit
import Synchronization
import Testing

@testable import KafkaConnector

/// Tests with brokers that go down, refuse requests or respond late.
///
/// They use librdkafka's mock cluster to inject faults.
@Suite struct KafkaFaultTests {
    private let cluster = MockCluster()

    @Test func `the error for a missing topic names it`() {
        self.cluster.fail(topic: "clicks", with: RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART)

        let error = #expect(throws: ConnectorError.self) { try self.makeSource().discoverSplits() }

        #expect(error?.message.contains("list the partitions of topic clicks of Kafka at 127.0.0.1:") == true)
        #expect(error?.message.contains("check the name, or create the topic") == true)
        #expect(error?.domain == .user)
        #expect(error?.retry == .never)
    }

    @Test func `an unauthorised topic is distinguished from a missing one`() {
        self.cluster.fail(topic: "clicks", with: RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED)

        let error = #expect(throws: ConnectorError.self) { try self.makeSource().discoverSplits() }

        #expect(
            error?.message.contains("grant this user the required permission") == true,
            "\(String(describing: error))"
        )
    }

    @Test func `unreachable brokers cause a retryable external error`() {
        let source = try? KafkaSource.make(["clicks"], brokers: "127.0.0.1:1")

        let error = #expect(throws: ConnectorError.self) {
            let directory = try TopicDirectory(try #require(source).configuration, timeout: .seconds(3))
            _ = try directory.partitions(of: "clicks")
        }

        #expect(error?.message.contains("Kafka at 127.0.0.1:1: ") == true, "\(String(describing: error))")
        #expect(error?.message.contains("Connection refused") == true)
        #expect(error?.domain == .external)
        #expect(error?.retry == .after(.seconds(5)))
    }

    @Test func `discovery waits for a slow cluster`() throws {
        self.cluster.createTopic("clicks", partitions: 2)
        self.cluster.setRoundTrip(milliseconds: 150)

        #expect(try self.makeSource().discoverSplits().map(\.name) == ["clicks/0", "clicks/1"])
    }

    @Test func `discovery waits for a topic's leader election`() throws {
        self.cluster.createTopic("clicks")
        self.cluster.fail(
            .listOffsets,
            with: [RD_KAFKA_RESP_ERR_NOT_LEADER_FOR_PARTITION, RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE]
        )

        #expect(try self.makeSource().discoverSplits().count == 1)
    }

    @Test func `a topic whose only partition has no leader is not reported as unknown`() throws {
        self.cluster.createTopic("clicks")
        self.cluster.removeLeader(of: "clicks")
        let source = try self.makeSource()

        let error = #expect(throws: ConnectorError.self) {
            let directory = try TopicDirectory(source.configuration, timeout: .seconds(2))
            _ = try directory.firstPositions(of: [TopicPartition(topic: "clicks", partition: 0)])
        }
        self.cluster.restoreLeader(of: "clicks")

        #expect(error?.message.contains("the cluster is changing leaders") == true, "\(String(describing: error))")
        #expect(try source.discoverSplits().count == 1)
    }

    @Test func `a reader can be closed after its topic was deleted`() throws {
        self.cluster.createTopic("clicks", partitions: 3)
        try NativeClient(self.cluster.brokers).produce("clicks", TestRecord.numbered(0..<200))
        let properties: [String: SettingValue] = ["topic.metadata.refresh.interval.ms": .integer(200)]
        let source = try KafkaSource.make(
            ["clicks"],
            brokers: self.cluster.brokers,
            options: ["properties": .map(properties)]
        )
        let driver = try StreamDriver(source)
        try driver.reader.add(try source.discoverSplits())
        _ = try driver.read(200)
        self.cluster.fail(topic: "clicks", with: RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART)
        // Newer library versions give no warning.
        let told = ContinuousClock.now + .seconds(3)
        _ = try driver.read { _ in driver.reader.warning != nil || ContinuousClock.now > told }

        // Close on a separate thread, in case the call hangs.
        let closed = Bell()
        // SAFETY: no other thread uses the reader from here on.
        nonisolated(unsafe) let reader = driver.reader
        Thread.detachNewThread {
            unsafe reader.close()
            closed.signal()
        }

        #expect(closed.wait(milliseconds: StreamDriver.timeoutMilliseconds))
    }

    @Test func `a reader warns while the brokers are down, and resumes when they return`() throws {
        self.cluster.createTopic("clicks")
        let client = try NativeClient(self.cluster.brokers)
        try client.produce("clicks", TestRecord.numbered(0..<3))
        let source = try self.makeSource()
        let driver = try StreamDriver(source)
        try driver.reader.add(try source.discoverSplits())
        #expect(try driver.read(3).count == 3)

        self.cluster.setDown()
        var warning: String?
        _ = try driver.read { _ in
            warning = driver.reader.warning
            return warning != nil
        }
        self.cluster.setUp()
        try client.produce("clicks", TestRecord.numbered(3..<6))
        let read = try driver.read(3)

        #expect(warning?.hasPrefix("Kafka at 127.0.0.1:") == true, "\(String(describing: warning))")
        #expect(read.map(\.value) == ["v3", "v4", "v5"])
        #expect(driver.reader.warning == nil)
    }

    @Test func `a fetch that the partition's leader refuses fails with the position`() throws {
        self.cluster.createTopic("clicks")
        let source = try self.makeSource()
        let splits = try source.discoverSplits()
        self.cluster.fail(.fetch, with: Array(repeating: RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED, count: 20))
        let driver = try StreamDriver(source)
        try driver.reader.add(splits)

        let error = #expect(throws: ConnectorError.self) { try driver.read(1) }

        #expect(error?.message.contains("cannot read clicks/0 at position 0") == true, "\(String(describing: error))")
        #expect(error?.message.contains("grant this user the required permission") == true)
    }

    @Test func `resuming at a position that was deleted from the log fails with that position`() throws {
        self.cluster.createTopic("clicks")
        let client = try NativeClient(self.cluster.brokers)
        // The mock brokers keep five megabytes of a partition.
        let large = String(repeating: "x", count: 500_000)
        for _ in 0..<15 { try client.produce("clicks", [TestRecord(value: large)]) }
        let source = try self.makeSource()
        let first = try #require(try source.discoverSplits().first)
        let driver = try StreamDriver(source)
        try driver.reader.add([StreamSplit(name: "clicks/0", position: 1)])

        let error = #expect(throws: ConnectorError.self) { try driver.read(1) }

        #expect(first.position > 1)
        #expect(error?.message.contains("cannot read clicks/0 at position 1") == true, "\(String(describing: error))")
        #expect(error?.message.contains("deleted before the job read them") == true)
        #expect(error?.retry == .never)
    }

    @Test func `a TLS handshake with plaintext brokers fails with advice on security.protocol`() throws {
        let options: [String: SettingValue] = ["properties": .map(["security.protocol": .string("ssl")])]
        let source = try KafkaSource.make(["clicks"], brokers: self.cluster.brokers, options: options)

        let error = #expect(throws: ConnectorError.self) {
            _ = try TopicDirectory(source.configuration, timeout: .seconds(5)).partitions(of: "clicks")
        }

        #expect(error?.message.contains("SSL_HANDSHAKE") == true, "\(String(describing: error))")
        #expect(error?.message.contains("and that security.protocol matches theirs") == true)
    }

    @Test func `an unsupported login fails promptly without revealing the password`() throws {
        let properties: [String: SettingValue] = [
            "security.protocol": .string("sasl_plaintext"), "sasl.mechanism": .string("PLAIN"),
            "sasl.username": .string("weir"), "sasl.password": .string("correct-horse"),
        ]
        let options: [String: SettingValue] = ["properties": .map(properties)]
        let source = try KafkaSource.make(["clicks"], brokers: self.cluster.brokers, options: options)

        let error = #expect(throws: ConnectorError.self) {
            _ = try TopicDirectory(source.configuration, timeout: .seconds(3)).partitions(of: "clicks")
        }

        #expect(error?.message.contains("correct-horse") == false, "\(String(describing: error))")
        #expect(error?.message.contains("list the partitions of topic clicks") == true)
    }

    @Test func `properties that conflict with a writer's requirements are rejected before the job starts`() {
        let options: [String: SettingValue] = [
            "properties": .map(["max.in.flight.requests.per.connection": .integer(100)])
        ]

        let error = #expect(throws: ConnectorError.self) {
            try KafkaSink.make("results", brokers: self.cluster.brokers, options: options).prepareStream()
        }

        #expect(error?.message.contains("max.in.flight") == true, "\(String(describing: error))")
        #expect(error?.domain == .user)
    }

    @Test func `a pattern finds topics that are created later`() throws {
        self.cluster.createTopic("clicks-a")
        let source = try KafkaSource.make(
            ["clicks-.*"],
            brokers: self.cluster.brokers,
            options: ["pattern": .boolean(true)]
        )
        let first = try source.discoverSplits()
        self.cluster.createTopic("clicks-b", partitions: 2)

        #expect(first.map(\.name) == ["clicks-a/0"])
        #expect(try source.discoverLaterSplits().map(\.name) == ["clicks-a/0", "clicks-b/0", "clicks-b/1"])
    }

    @Test func `a writer warns while the brokers are down, and delivers when they return`() throws {
        self.cluster.createTopic("results")
        let driver = try WriterDriver(try KafkaSink.make("results", brokers: self.cluster.brokers))
        try driver.deliver(.make([(nil, "before")]))
        self.cluster.setDown()

        #expect(try driver.writer.write(.make([("k", "while away")]), from: 0) == 1)
        let deadline = ContinuousClock.now + StreamDriver.timeout
        while driver.writer.warning == nil, ContinuousClock.now < deadline {
            #expect(try driver.writer.flush() == false)
        }
        let warning = driver.writer.warning
        self.cluster.setUp()
        try driver.deliver(.make([("k", "after")]))

        #expect(warning?.hasPrefix("Kafka at 127.0.0.1:") == true, "\(String(describing: warning))")
        #expect(driver.writer.warning == nil)
        let source = try KafkaSource.make(["results"], brokers: self.cluster.brokers)
        #expect(try source.readAll().map(\.value) == ["before", "while away", "after"])
    }

    @Test func `a record that is not acknowledged in time causes a retryable error`() throws {
        self.cluster.createTopic("results")
        let options: [String: SettingValue] = ["properties": .map(["message.timeout.ms": .integer(300)])]
        let driver = try WriterDriver(try KafkaSink.make("results", brokers: self.cluster.brokers, options: options))
        self.cluster.setDown()

        let error = #expect(throws: ConnectorError.self) { try driver.deliver(.make([("key-1", "x")])) }

        let message = error?.message ?? ""
        #expect(message.hasPrefix("cannot write a record of 6 bytes with key 'key-1' to topic results: "), "\(message)")
        #expect(message.contains("message.timeout.ms sets how long Weir waits"))
        #expect(error?.domain == .external)
        #expect(error?.retry == .after(.seconds(5)))
    }

    @Test func `a record that the leader refuses causes an error with its key`() throws {
        self.cluster.createTopic("results")
        let driver = try WriterDriver(try KafkaSink.make("results", brokers: self.cluster.brokers))
        self.cluster.fail(.produce, with: [RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED])

        let error = #expect(throws: ConnectorError.self) { try driver.deliver(.make([("key-1", "x")])) }

        #expect(error?.message.contains("with key 'key-1' to topic results") == true, "\(String(describing: error))")
        #expect(error?.message.contains("grant this user the required permission") == true)
    }

    @Test func `a topic that disappears during a write is reported with the record's key`() throws {
        self.cluster.fail(topic: "results", with: RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART)
        let properties: [String: SettingValue] = ["topic.metadata.propagation.max.ms": .integer(0)]
        let sink = try KafkaSink.make(
            "results",
            brokers: self.cluster.brokers,
            options: ["properties": .map(properties)]
        )
        let driver = try WriterDriver(sink)

        let error = #expect(throws: ConnectorError.self) { try driver.deliver(.make([("key-1", "x")])) }

        #expect(error?.message.contains("with key 'key-1' to topic results") == true, "\(String(describing: error))")
        #expect(error?.message.contains("check the name, or create the topic") == true)
    }

    @Test func `a fatal producer error is recorded with its reason`() throws {
        let configuration = KafkaConfiguration(brokers: self.cluster.brokers)
        let properties = configuration.properties(preset: [:], required: ProducerProperties.writer)
        let producer = try TopicProducer(topic: "results", configuration, properties: properties)
        let outOfOrder = RD_KAFKA_RESP_ERR_OUT_OF_ORDER_SEQUENCE_NUMBER

        _ = unsafe rd_kafka_test_fatal_error(producer.client.handle, outOfOrder, "a gap")
        producer.client.serve(milliseconds: 5_000)

        let failure = producer.client.notices.failure
        #expect(failure?.code == outOfOrder.rawValue)
        #expect(failure?.detail.contains("a gap") == true, "\(String(describing: failure))")
    }

    @Test func `a writer replaces its producer after a fatal error, and loses nothing`() throws {
        self.cluster.createTopic("results")
        let sink = try KafkaSink.make("results", brokers: self.cluster.brokers)
        let driver = try WriterDriver(sink)
        try driver.deliver(.make([("k", "before")]))
        let writer = try #require(driver.writer as? KafkaWriter)
        self.cluster.setDown()
        let block = OutputBlock.make((0..<50).map { ("k", "v\($0)") })
        #expect(try writer.write(block, from: 0) == 50)
        let code = RD_KAFKA_RESP_ERR_OUT_OF_ORDER_SEQUENCE_NUMBER

        _ = unsafe rd_kafka_test_fatal_error(writer.handle, code, "a gap")
        self.cluster.setUp()
        try driver.deliver(.make([("k", "after")]))

        let read = try KafkaSource.make(["results"], brokers: self.cluster.brokers).readAll()
        #expect(read.map(\.value) == ["before"] + (0..<50).map { "v\($0)" } + ["after"])
    }

    @Test func `a writer reports a fatal error that a new producer cannot fix`() throws {
        self.cluster.createTopic("results")
        let driver = try WriterDriver(try KafkaSink.make("results", brokers: self.cluster.brokers))
        let writer = try #require(driver.writer as? KafkaWriter)

        let code = RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED
        _ = unsafe rd_kafka_test_fatal_error(writer.handle, code, "not allowed")
        let error = #expect(throws: ConnectorError.self) { try driver.deliver(.make([("k", "v")])) }

        #expect(
            error?.message.contains("grant this user the required permission") == true,
            "\(String(describing: error))"
        )
    }

    @Test func `a record that is larger than the producer's queue fails instead of waiting`() throws {
        self.cluster.createTopic("results")
        let options: [String: SettingValue] = ["properties": .map(["queue.buffering.max.kbytes": .integer(512)])]
        let driver = try WriterDriver(try KafkaSink.make("results", brokers: self.cluster.brokers, options: options))
        let large = String(repeating: "x", count: 700_000)

        let error = #expect(throws: ConnectorError.self) { try driver.deliver(.make([("key-1", large)])) }

        #expect(error?.message.contains("raise queue.buffering.max.kbytes") == true, "\(String(describing: error))")
        #expect(error?.retry == .never)
    }

    @Test func `a timestamp that the brokers refuse is distinguished from other errors`() throws {
        self.cluster.createTopic("results")
        let driver = try WriterDriver(try KafkaSink.make("results", brokers: self.cluster.brokers))
        self.cluster.fail(.produce, with: [RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP])

        let error = #expect(throws: ConnectorError.self) { try driver.deliver(.make([("key-1", "x")], time: 5)) }

        #expect(error?.message.contains("message.timestamp.before.max.ms") == true, "\(String(describing: error))")
    }

    /// This happens after a week without a transaction.
    @Test func `a transactional ID that the brokers have expired costs one attempt`() throws {
        self.cluster.createTopic("results")
        let identity = DeliveryIdentity(transactionalID: "job", markerGroup: "job")
        let delivery = try KafkaSink.make("results", brokers: self.cluster.brokers).makeDelivery(identity)
        _ = try delivery.open()
        self.cluster.fail(.addPartitionsToTransaction, with: [RD_KAFKA_RESP_ERR_INVALID_PRODUCER_ID_MAPPING])
        var blocks = [OutputBlock.make([("k", "v")])]

        let error = #expect(throws: ConnectorError.self) {
            try delivery.deliver(checkpoint: 1, recorded: nil) { () throws(ConnectorError) in blocks.popLast() }
        }
        blocks = [OutputBlock.make([("k", "v")])]
        let outcome = try delivery.deliver(checkpoint: 1, recorded: nil) { () throws(ConnectorError) in
            blocks.popLast()
        }

        #expect(error?.message.contains("INVALID_PRODUCER_ID_MAPPING") == true, "\(String(describing: error))")
        #expect(error?.retry == .after(.seconds(5)))
        #expect(outcome == .delivered)
    }

    @Test func `a delivery waits for a coordinator that is slow to load the marker's group`() throws {
        self.cluster.createTopic("results")
        let sink = try KafkaSink.make("results", brokers: self.cluster.brokers)
        let identity = DeliveryIdentity(transactionalID: "job", markerGroup: "job")
        var session = try DeliverySession(topic: "results", identity, sink.configuration)
        try session.fence()
        try session.begin()
        try session.write(.make([("k", "v")]))
        // Each error is followed by a delay of half a second.
        let loading = Array(repeating: RD_KAFKA_RESP_ERR_COORDINATOR_LOAD_IN_PROGRESS, count: 12)
        self.cluster.fail(.transactionOffsetCommit, with: loading)

        try session.mark(1)
        try session.commit(1)

        #expect(session.marker == 1)
    }

    @Test func `a refused offset commit causes a warning, and reading continues`() throws {
        self.cluster.createTopic("clicks")
        let client = try NativeClient(self.cluster.brokers)
        let source = try KafkaSource.make(
            ["clicks"],
            brokers: self.cluster.brokers,
            options: ["group": .string("watched")]
        )
        let logged = Mutex<String?>(nil)
        source.logWarnings { text in logged.withLock { $0 = text } }
        let driver = try StreamDriver(source)
        try driver.reader.add(try source.discoverSplits())
        let refusals = Array(repeating: RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED, count: 200)
        self.cluster.fail(.offsetCommit, with: refusals)

        var warning: String?
        _ = try driver.read { _ in
            warning = logged.withLock { $0 }
            if warning == nil { driver.reader.publish([StreamSplit(name: "clicks/0", position: 0)]) }
            return warning != nil
        }
        try client.produce("clicks", TestRecord.numbered(0..<1))

        #expect(
            warning?.contains("the consumer group's offsets were not committed") == true,
            "\(String(describing: warning))"
        )
        #expect(try driver.read(1).map(\.value) == ["v0"])
    }

    @Test func `a retry that the leader requests creates no duplicates`() throws {
        self.cluster.createTopic("results")
        let driver = try WriterDriver(try KafkaSink.make("results", brokers: self.cluster.brokers))
        self.cluster.fail(
            .produce,
            with: [RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS, RD_KAFKA_RESP_ERR_NOT_LEADER_FOR_PARTITION]
        )

        try driver.deliver(.make((0..<20).map { ("k", "v\($0)") }))

        let read = try KafkaSource.make(["results"], brokers: self.cluster.brokers).readAll()
        #expect(read.map(\.value) == (0..<20).map { "v\($0)" })
    }

    @Test func `an unwritable topic is detected before the job starts`() throws {
        self.cluster.fail(topic: "results", with: RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED)

        let error = #expect(throws: ConnectorError.self) {
            try KafkaSink.make("results", brokers: self.cluster.brokers).prepareStream()
        }

        #expect(error?.message.contains("topic results") == true)
    }

    @Test func `closing a reader and a writer returns even if all brokers are down`() throws {
        self.cluster.createTopic("clicks")
        let source = try self.makeSource()
        let driver = try StreamDriver(source)
        try driver.reader.add(try source.discoverSplits())
        let writer = try WriterDriver(try KafkaSink.make("clicks", brokers: self.cluster.brokers))
        self.cluster.setDown()
        _ = try writer.writer.write(.make([(nil, "x")]), from: 0)
        let clock = ContinuousClock()

        let spent = clock.measure {
            driver.reader.close()
            writer.writer.close()
        }

        #expect(spent < .seconds(10))
        #expect(throws: Never.self) { try driver.poll() }
    }

    private func makeSource() throws -> KafkaSource {
        try KafkaSource.make(["clicks"], brokers: self.cluster.brokers)
    }
}
