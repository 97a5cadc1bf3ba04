package import Columns
package import ConnectorKit
internal import Units

/// The options of a SQL table, from which each component removes those that it implements.
package struct TableOptions: Sendable {
    /// The value of the option `connector`.
    package let connector: String
    package let hasPrimaryKey: Bool

    /// The positional arguments of the connector, such as paths or topics.
    package var arguments: [String]

    /// The name of the format, or nil if it is not set.
    package var format: String?

    /// The remaining options, keyed by their SQL names.
    package var rest: [String: TableOption] = [:]

    /// Whether the source never ends, or nil if the connector's declaration decides.
    package var isUnbounded: Bool?

    package static let flags = ["true": true, "on": true, "1": true, "false": false, "off": false, "0": false]

    package init(connector: String, arguments: [String], hasPrimaryKey: Bool) {
        self.connector = connector
        self.arguments = arguments
        self.hasPrimaryKey = hasPrimaryKey
    }

    package mutating func takeText(_ name: String) throws(QueryError) -> String? {
        guard let option = self.rest.removeValue(forKey: name) else { return nil }
        guard let text = option.text else { throw option.invalid(name, expected: "a string") }
        return text
    }

    package mutating func take<Value>(_ name: String, among values: [String: Value]) throws(QueryError) -> Value? {
        guard let option = self.rest.removeValue(forKey: name) else { return nil }
        guard let value = option.text.flatMap({ values[$0.lowercased()] }) else {
            let words = values.keys.sorted().map { "'\($0)'" }.joined(separator: ", ")
            throw option.invalid(name, expected: "one of \(words)")
        }
        return value
    }

    /// Removes a positive duration, and returns it in milliseconds.
    package mutating func takeDuration(_ name: String) throws(QueryError) -> Int64? {
        guard let option = self.rest.removeValue(forKey: name) else { return nil }
        guard let time = DurationText.milliseconds(option.text?.lowercased().filter { $0 != " " } ?? ""), time > 0
        else { throw option.invalid(name, expected: "a positive duration such as '10 s'") }
        return time
    }
}

extension TableOption {
    package func invalid(_ name: String, expected: String) -> QueryError {
        let found = self.text.map { ", not '\($0)'" } ?? ""
        return QueryError("option-value", "the option \(name) must be \(expected)\(found)", at: self.range)
    }
}

extension TableOption.Value {
    /// Converts the value to the type that a rule expects.
    ///
    /// SQL does not distinguish `'1'` from `1` in an option, so the type is guessed only if no rule decides it.
    package func setting(by rule: SettingRule?) -> SettingValue {
        switch self {
        case .text(let text):
            let guessed = Bool(text).map { SettingValue.boolean($0) } ?? Int64(text).map { .integer($0) }
            let flag = TableOptions.flags[text.lowercased()].map { SettingValue.boolean($0) }
            let candidates = [guessed, .string(text), flag].compactMap(\.self)
            switch rule {
            case .text?, .texts?, .meaningful?: return .string(text)
            default: return candidates.first { rule?.accepts($0) == true } ?? candidates[0]
            }
        case .list(let values): return .list(values.map { $0.setting(by: rule) })
        case .structure(let names, let values):
            let entries = values.map { value -> SettingValue in
                // A number with leading zeros would lose them.
                if case .text(let text) = value, let number = Int64(text), "\(number)" != text { return .string(text) }
                return value.setting(by: nil)
            }
            return .map(Dictionary(zip(names, entries)) { _, last in last })
        }
    }
}

extension [OptionDeclaration] {
    /// Converts SQL options to settings.
    ///
    /// Underscores become hyphens, and an option such as `properties.acks` becomes an entry of the map `properties`.
    package func settings(from given: [String: TableOption]) -> [String: SettingValue] {
        var settings: [String: SettingValue] = [:]
        // A map sorts before its entries, which therefore take precedence.
        for (name, option) in given.sorted(by: { $0.key < $1.key }) {
            let parts = name.split(separator: ".", maxSplits: 1).map { String($0) }
            if parts.count == 2, case .map? = self.first(where: { $0.name == parts[0] })?.rule {
                var entries: [String: SettingValue] =
                    if case .map(let known)? = settings[parts[0]] { known } else { [:] }
                entries[parts[1]] = option.text.map { .string($0) } ?? SettingValue.nil
                settings[parts[0]] = .map(entries)
            } else {
                let name = name.replacing("_", with: "-")
                settings[name] = option.value.setting(by: self.first { $0.name == name }?.rule)
            }
        }
        return settings
    }
}
