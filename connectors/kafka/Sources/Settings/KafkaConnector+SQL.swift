package import Columns
internal import ConnectorKit
package import TableKit

/// The spelling of Kafka tables in SQL, which includes Flink's options.
extension KafkaConnector: OptionTranslator {
    static func addingTraits(to declaration: ConnectorDeclaration) -> ConnectorDeclaration {
        var traits = ConnectorTraits(.messages)
        if declaration.name == "kafka-topic" { traits.sqlNames = ["kafka", "upsert-kafka", "kafka-stream"] }
        traits.argumentOption = "topic"
        traits.aliases = [
            "properties.bootstrap.servers": "brokers", "properties.group.id": "group", "topic-pattern": "topic_pattern",
        ]
        (traits.isUnbounded, traits.hasUpserts, traits.isReplayable) = (true, true, true)
        (traits.hasWriterMarkers, traits.serverSettings) = (true, ["brokers"] + KafkaConfiguration.brokersDefaults)
        traits.newJobInput = { call in
            switch try? StartPosition(call, group: "") {
            case .latest, .committed, .committedOrLatest: .later
            case .earliest, .time, nil: .all
            }
        }
        return declaration.with(traits)
    }

    package var tableOptions: [String] {
        [
            "topic_pattern", "pattern", "brokers", "group", "from", "exactly_once", "headers", "format", "key_format",
            "properties", "until", "key_fields", "corrections",
        ]
    }

    package func translate(_ table: inout TableOptions) throws(QueryError) {
        if table.connector == "upsert-kafka", !table.hasPrimaryKey, table.format?.hasPrefix("debezium") != true {
            let help = "declare a PRIMARY KEY, or use connector = 'kafka' for an append-only topic"
            throw QueryError(
                "missing-option",
                "a table with connector = 'upsert-kafka' needs a primary key",
                help: help
            )
        }
        guard table.rest["tombstones"] == nil else {
            let help = "declare a PRIMARY KEY to read and write tombstones"
            throw QueryError("unknown-option", "a table has no option tombstones", help: help)
        }
        if table.hasPrimaryKey { table.rest[CorrectionHeader.option] = TableOption(.text("true")) }
        try table.translateKafka()
    }
}

extension TableOptions {
    fileprivate mutating func translateKafka() throws(QueryError) {
        if let pattern = try self.takeText("topic_pattern") {
            self.arguments.append(pattern)
            self.rest["pattern"] = TableOption(.text("true"))
        }
        let topics = try self.takeText("topic") ?? ""
        self.arguments += topics.split(separator: ";").map(String.init)
        try self.translateStart()
        try self.translateEnd()
        let guarantees = ["exactly-once": "true", "at-least-once": "false", "none": "false"]
        if let isExact = try self.take("sink.delivery-guarantee", among: guarantees) {
            self.rest["exactly_once"] = TableOption(.text(isExact))
        }
    }

    /// Combines Flink's options for the end position into the option `until`.
    private mutating func translateEnd() throws(QueryError) {
        let time = try self.takeText("scan.bounded.timestamp-millis")
        let modes = ["unbounded": "", "latest-offset": "latest", "timestamp": time ?? "timestamp"]
        if let end = try self.take("scan.bounded.mode", among: modes), !end.isEmpty {
            guard end != "timestamp" else {
                let message = "'scan.bounded.mode' = 'timestamp' requires the option 'scan.bounded.timestamp-millis'"
                throw QueryError("missing-option", message)
            }
            self.rest["until"] = TableOption(.text(end))
        }
        if self.rest["until"] != nil { self.isUnbounded = false }
    }

    /// Combines Flink's options for the start position into the option `from`.
    private mutating func translateStart() throws(QueryError) {
        let reset = try self.take("properties.auto.offset.reset", among: ["earliest": "earliest", "latest": "latest"])
        let time = try self.takeText("scan.startup.timestamp-millis")
        let modes = [
            "earliest-offset": "earliest", "latest-offset": "latest", "group-offsets": "committed",
            "timestamp": time ?? "timestamp",
        ]
        if let start = try self.take("scan.startup.mode", among: modes) ?? reset, self.rest["from"] == nil {
            guard start != "timestamp" else {
                let message = "'scan.startup.mode' = 'timestamp' requires the option 'scan.startup.timestamp-millis'"
                throw QueryError("missing-option", message)
            }
            self.rest["from"] = TableOption(.text(start))
        }
        if self.rest["from"]?.text == "committed", reset == "latest" {
            self.rest["from"] = TableOption(.text("committed-or-latest"))
        }
    }
}
