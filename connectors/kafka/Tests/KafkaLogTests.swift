import ConnectorKit
import KafkaTestKit
import Testing

@testable import KafkaConnector

/// Tests of topics that have changed since a job last read them.
@Suite struct KafkaLogTests {
    private let broker: TestBroker
    private let client: NativeClient
    private let topic = TestBroker.uniqueName("log")

    init() throws {
        self.broker = try TestBroker.running()
        self.client = try NativeClient(self.broker.brokers)
        try self.client.createTopic(self.topic)
        try self.client.produce(self.topic, Self.records("old", 20))
    }

    @Test func `a resumed job continues after the last record, without receiving it again`() throws {
        let driver = try self.resume(at: 15, recordTime: 15)

        let read = try driver.read(5)

        #expect(read.map(\.position) == Array(15..<20))
    }

    /// The new log is shorter than, as long as, or longer than the part that was read.
    @Test(arguments: [0, 19, 20, 21, 300])
    func `a resumed job refuses to read a topic that was recreated`(count: Int) throws {
        try self.recreate(with: count)
        let driver = try self.resume(at: 20, recordTime: 20)

        let error = #expect(throws: ConnectorError.self) { try driver.read(1) }

        let message = error?.message ?? ""
        #expect(message.hasPrefix("cannot read \(self.topic)/0 at position 20: "), "\(message)")
        #expect(message.contains("the topic was recreated"), "\(message)")
        #expect(error?.retry == .never)
    }

    @Test func `a job that knows only its position resumes there`() throws {
        try self.recreate(with: 25)
        let driver = try self.resume(at: 20, recordTime: nil)

        #expect(try driver.read(5).map(\.position) == Array(20..<25))
    }

    @Test func `deleting records that a job has already read does not stop it`() throws {
        let cluster = MockCluster()
        cluster.createTopic("clicks")
        // The mock brokers keep five megabytes of a partition.
        let large = TestRecord(value: String(repeating: "x", count: 500_000), time: 5)
        let client = try NativeClient(cluster.brokers)
        for _ in 0..<15 { try client.produce("clicks", [large]) }
        let source = try KafkaSource.make(["clicks"], brokers: cluster.brokers)
        let first = try #require(try source.discoverSplits().first).position
        let driver = try StreamDriver(source)

        try driver.reader.add([StreamSplit(name: "clicks/0", position: first, recordTime: 5)])
        let read = try driver.read { $0.last?.position == 14 }

        #expect(first > 1)
        #expect(read.map(\.position) == Array(first..<15))
    }

    @Test func `no record is skipped if the first retained records arrive in one batch`() throws {
        let cluster = MockCluster()
        cluster.createTopic("clicks")
        let record = TestRecord(value: String(repeating: "x", count: 100_000), time: 5)
        let client = try NativeClient(cluster.brokers, ["linger.ms": "1000", "batch.num.messages": "5"])
        for _ in 0..<15 { try client.produce("clicks", Array(repeating: record, count: 5)) }
        let source = try KafkaSource.make(["clicks"], brokers: cluster.brokers)
        let first = try #require(try source.discoverSplits().first).position
        let driver = try StreamDriver(source)

        try driver.reader.add([StreamSplit(name: "clicks/0", position: first, recordTime: 5)])
        let read = try driver.read { $0.last?.position == 74 }

        #expect(first > 1)
        #expect(read.map(\.position) == Array(first..<75))
    }

    @Test func `reading fails if the topic is recreated meanwhile`() throws {
        let properties: [String: SettingValue] = ["topic.metadata.refresh.interval.ms": .integer(200)]
        let source = try KafkaSource.make(
            [self.topic],
            brokers: self.broker.brokers,
            options: ["properties": .map(properties)]
        )
        let driver = try StreamDriver(source)
        try driver.reader.add([StreamSplit(name: "\(self.topic)/0", position: 0)])
        _ = try driver.read(20)
        try self.client.deleteTopic(self.topic)
        _ = try driver.read { _ in driver.reader.warning != nil }
        try self.client.createTopic(self.topic)
        try NativeClient(self.broker.brokers).produce(self.topic, Self.records("new", 300))

        let error = #expect(throws: ConnectorError.self) { try driver.read(1) }

        #expect(error?.message.contains("the topic was recreated") == true, "\(String(describing: error))")
    }

    @Test func `a witness finds the last record that was read while the log is the same`() throws {
        let source = try KafkaSource.make([self.topic], brokers: self.broker.brokers)
        let witness = try #require(source.makeWitness())
        defer { witness.close() }

        let before = try witness.check([StreamSplit(name: "\(self.topic)/0", position: 20, recordTime: 20)])
        try self.client.produce(self.topic, Self.records("later", 5))
        let after = try witness.check([StreamSplit(name: "\(self.topic)/0", position: 20, recordTime: 20)])

        #expect([before, after] == [true, true])
    }

    /// No reader notices this, because it happens before the next metadata refresh.
    @Test(arguments: [true, false])
    func `a witness detects a topic that was recreated and immediately refilled`(hasCheckpoint: Bool) throws {
        let source = try KafkaSource.make([self.topic], brokers: self.broker.brokers)
        let driver = try StreamDriver(source)
        try driver.reader.add([StreamSplit(name: "\(self.topic)/0", position: 0)])
        _ = try driver.read(20)
        let witness = try #require(source.makeWitness())
        defer { witness.close() }
        let read = hasCheckpoint ? [StreamSplit(name: "\(self.topic)/0", position: 20, recordTime: 20)] : []
        #expect(try witness.check(read))
        try self.recreate(with: 300)

        let error = #expect(throws: ConnectorError.self) { try witness.check(read) }

        #expect(error?.message.contains("the topic was recreated") == true, "\(String(describing: error))")
        #expect(error?.retry == .never)
    }

    @Test func `a witness that reaches no broker confirms nothing, and does not fail the job`() throws {
        let cluster = MockCluster()
        cluster.createTopic("clicks")
        let witness = try #require(try KafkaSource.make(["clicks"], brokers: cluster.brokers).makeWitness())
        defer { witness.close() }
        cluster.setDown()

        let isSeen = try witness.check([StreamSplit(name: "clicks/0", position: 20, recordTime: 20)])

        #expect(!isSeen)
    }

    private static func records(_ prefix: String, _ count: Int) -> [TestRecord] {
        let offset: Int64 = prefix == "old" ? 1 : 1_000_001
        return (0..<count).map { TestRecord(value: "\(prefix)\($0)", time: offset + Int64($0)) }
    }

    private func recreate(with count: Int) throws {
        try self.client.deleteTopic(self.topic)
        try self.client.createTopic(self.topic)
        // A new client has no cached metadata of the old topic.
        if count > 0 { try NativeClient(self.broker.brokers).produce(self.topic, Self.records("new", count)) }
    }

    private func resume(at position: Int64, recordTime: Int64?) throws -> StreamDriver {
        let driver = try StreamDriver(try KafkaSource.make([self.topic], brokers: self.broker.brokers))
        try driver.reader.add([StreamSplit(name: "\(self.topic)/0", position: position, recordTime: recordTime)])
        return driver
    }
}
