internal import Columns
internal import ConnectorKit
internal import TableFormats
internal import TableKit

/// The formats that the messages of one table can have.
struct MessageCatalog: Sendable {
    /// The options that describe only the value, so that the key does not inherit them.
    private static let valueOptions = ["schema", "subject", "message"]

    let added: [any MessageFormat]
    var text: TextFormat

    private var all: [any MessageFormat] { self.added + [self.text, RawFormat(json: self.text)] }

    /// Returns the format with a name, given the options that are set.
    func format(named name: String, isSet: (String) -> Bool) throws(QueryError) -> any MessageFormat {
        let found = self.all.first { $0.names.contains(name) && $0.selectingOption.map(isSet) != false }
        if let found { return found }
        let names = Set(self.all.map { $0.names[0] } + ["csv"]).sorted()
        let nearest = NearestName.of(name, among: names).map { "did you mean '\($0)'? " } ?? ""
        let listed = names.map { "'\($0)'" }.joined(separator: ", ")
        let help = "\(nearest)the formats of a topic are \(listed), and envelopes such as 'debezium-json'"
        throw QueryError("unknown-format", "there is no format named '\(name)'", help: help)
    }

    /// Creates the codecs of values and keys, and refuses the options of any other format.
    ///
    /// Keys are JSON unless they have a format of their own.
    func codecs(
        value name: String,
        key keyName: String?,
        _ call: ConnectorSettings,
        summary: String
    ) throws(QueryError) -> (values: any MessageCodec, keys: any MessageCodec) {
        var unused = Set(self.added.declaredOptions.map(\.name)).filter { call.options[$0] ?? .nil != .nil }
        func codec(
            _ format: any MessageFormat,
            _ name: String,
            _ part: MessageContext.Part
        ) throws(QueryError) -> any MessageCodec {
            var options: [String: SettingValue] = [:]
            for option in format.options.map(\.name) {
                let isOwn = call.options["key-\(option)"] != nil || Self.valueOptions.contains(option)
                let source = part == .key && isOwn ? "key-\(option)" : option
                options[option] = call.options[source]
                unused.remove(source)
            }
            // Schema IDs are local to a registry's context, and the keys of a topic are in the context of its values.
            if part == .key, options["subject"] == nil, format.options.contains(where: { $0.name == "subject" }),
                let subject = call.text("subject"), subject.hasPrefix(":."),
                let end = subject.dropFirst().firstIndex(of: ":")
            {
                options["subject"] = .string("\(subject[...end])\(call.texts.first ?? "")-key")
            }
            let known = KnownSettings(ConnectorSettings(name: name, arguments: [], options: options))
            if let problem = ConnectorDeclaration(name, as: [], options: format.options).problems(with: known).first {
                let message = (" " + problem.sentence(about: "the format '\(name)'")).replacing(" :", with: " ")
                throw QueryError(problem.kind.rawValue, String(message.dropFirst()), help: problem.help)
            }
            let settings = ConnectorSettings(name: call.name, arguments: call.arguments, options: options)
            var context = MessageContext(formatName: name, settings: settings, summary: summary)
            (context.part, context.json, context.warn) = (part, self.text, self.text.catalog.warn)
            return try format.makeCodec(context)
        }
        var keys = self
        (keys.text.given, keys.text.hasHeader) = (self.text.given.filter { $0.key.contains("format") }, false)
        keys.text.inferredNames = []
        let valueFormat = try self.format(named: name) { call.options[$0] ?? .nil != .nil }
        let keyFormat = try keys.format(named: keyName ?? "json") {
            call.options["key-\($0)"] != nil || keyName == name && call.options[$0] != nil
        }
        let codecs = (try codec(valueFormat, name, .value), try codec(keyFormat, keyName ?? "json", .key))
        guard let option = unused.min() else { return codecs }
        let format = option.hasPrefix("key-") ? "key format '\(keyName ?? "json")'" : "format '\(name)'"
        throw QueryError("unknown-option", "the \(format) has no option \(option)", help: "select another format")
    }
}
