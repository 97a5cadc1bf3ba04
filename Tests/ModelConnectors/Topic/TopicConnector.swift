package import Columns
package import ConnectorKit
import CoreTypes
package import TableKit

/// The connector `model-topic`, which has the traits and capabilities of `kafka-topic`.
package struct TopicConnector: ConnectorFactory, OptionTranslator {
    package let declarations = ConnectorRole.allCases.map(Self.declaration(as:))
    package let tableOptions = ["group", "from", "until", "exactly_once", "format", "key_format", "key_fields"]
    private let server: ModelServer<Broker>

    package init(_ server: ModelServer<Broker>) { self.server = server }

    private static func declaration(as role: ConnectorRole) -> ConnectorDeclaration {
        let isSource = role == .batchSource || role == .streamSource
        let formats = OptionDeclaration.formats + ["raw"]
        let time = SettingRule.integer(0...Int64.max, noun: "a timestamp in milliseconds since 1970")
        var options = [OptionDeclaration("key-format", .word(["raw", "json"]))]
        if isSource {
            options += OptionDeclaration.readFormat(formats, ofMessages: true)
            options += [
                OptionDeclaration("from", .either([.word(["earliest", "latest", "committed"]), time])),
                OptionDeclaration("group", .text("the name of a consumer group")),
                OptionDeclaration(CorrectionHeader.option, .boolean),
            ]
        } else {
            options += ["exactly-once", "keep-key"].map { OptionDeclaration($0, .boolean) }
            options.append(OptionDeclaration("format", .format(formats)))
        }
        if role == .batchSource { options.append(OptionDeclaration("until", .either([.word(["latest"]), time]))) }
        if role == .batchSink { options.append(OptionDeclaration("timestamp", .text("a field such as :time"))) }
        let traits = ConnectorTraits(.messages, sqlNames: ["model-topic"]) {
            ($0.argumentOption, $0.isUnbounded, $0.hasUpserts, $0.isReplayable) = ("topic", true, true, true)
        }
        let topics = ArgumentsDeclaration("the name of a topic", count: 1...(isSource ? 16 : 1))
        return ConnectorDeclaration("model-topic", as: [role], arguments: topics, options: options, givesTime: isSource)
            .with(traits)
    }

    package func translate(_ table: inout TableOptions) throws(QueryError) {
        let topics = try table.takeText("topic") ?? ""
        table.arguments += topics.split(separator: ";").map(String.init)
        if table.rest["until"] != nil { table.isUnbounded = false }
    }

    package func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> (any Source)? {
        try self.accepts(call, as: .batchSource) ? TopicSource(call, self.server) : nil
    }

    package func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any Sink)? {
        try self.accepts(call, as: .batchSink) ? TopicSink(call, self.server) : nil
    }

    static var directUse: ConnectorError {
        ConnectorError(.internal, retry: .never, "a batch job must get its topic from the catalogue")
    }
}
