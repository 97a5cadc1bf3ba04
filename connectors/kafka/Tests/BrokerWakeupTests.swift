import CRdkafka
import ConnectorKit
import KafkaTestKit
import Testing

@testable import KafkaConnector

/// Tests of the side effect of librdkafka on which the refill of a drained queue relies.
@Suite struct BrokerWakeupTests {
    private let cluster = MockCluster()

    private func configuration(_ properties: [String: SettingValue] = [:]) throws -> KafkaConfiguration {
        let options: [String: SettingValue] = ["properties": .map(properties)]
        return try KafkaSource.make(["clicks"], brokers: self.cluster.brokers, options: options).configuration
    }

    @Test func `the threads of the brokers are woken although the client has no credentials`() throws {
        let configuration = try self.configuration()
        let properties = [
            ("bootstrap.servers", self.cluster.brokers), ("debug", "queue"), ("log.queue", "true"),
            ("enabled_events", String(RD_KAFKA_EVENT_LOG)),
        ]
        let client = try KafkaClient(.observer, configuration, properties: properties)
        _ = unsafe rd_kafka_set_log_queue(client.handle, client.queue)

        client.wakeBrokers(configuration)

        // The calling thread logs each wakeup, so the test does not wait.
        var lines: [String] = []
        while let event = unsafe rd_kafka_queue_poll(client.queue, 0) {
            var text: UnsafePointer<CChar>?
            _ = unsafe rd_kafka_event_log(event, nil, &text, nil)
            if let text = unsafe text { lines.append(unsafe String(cString: text)) }
            unsafe rd_kafka_event_destroy(event)
        }
        extendLifetime(client)
        #expect(lines.contains { $0.contains("Wake-up") && $0.contains("SASL credentials") }, "\(lines)")
    }

    @Test(arguments: ["secret", " \tsecret "])
    func `waking the brokers leaves the credentials unchanged`(password: String) throws {
        let configuration = try self.configuration([
            "sasl.username": .string("weir"), "sasl.password": .string(password),
        ])
        let properties = [("sasl.username", "weir"), ("sasl.password", password)]
        let client = try KafkaClient(.observer, configuration, properties: properties)
        let before = Self.credentials(of: client)

        client.wakeBrokers(configuration)

        let after = Self.credentials(of: client)
        #expect(after == before && after.first == "weir")
    }

    private static func credentials(of client: borrowing KafkaClient) -> [String] {
        let settings = unsafe rd_kafka_conf(client.handle)
        return ["sasl.username", "sasl.password"].map { name in
            unsafe NativeText.make(capacity: 64) { buffer, capacity in
                var size = capacity
                _ = unsafe rd_kafka_conf_get(settings, name, buffer, &size)
            }
        }
    }
}
