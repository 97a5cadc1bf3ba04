/// An entry in the `:columns` option, which declares the column names and types of a typed output format.
package struct OutputColumn: Sendable {
    package enum Kind: Sendable {
        case string, integer, float, boolean, bytes, date, time
        case decimal(precision: Int, scale: Int)
        /// A list or a map.
        case nested
    }

    package struct Problem: Error {
        package let text: String
    }

    package let name: String
    package let kind: Kind

    package static let example = "[[:day 'date] [:total \"decimal(18,2)\"]]"

    /// The validation rule for the `:columns` option.
    package static let rule = SettingRule.map(example: Self.example) { _, value in
        do throws(Problem) { _ = try Self.list(value) } catch { return error.text }
        return nil
    }

    private static let kinds: KeyValuePairs<String, Kind> = [
        "string": .string, "integer": .integer, "float": .float, "boolean": .boolean, "bytes": .bytes, "date": .date,
        "time": .time, "json": .nested,
    ]

    /// Parses the value of the `:columns` option, which is a list of pairs.
    package static func list(_ value: SettingValue) throws(Problem) -> [OutputColumn] {
        guard case .list(let entries) = value, !entries.isEmpty else { throw Problem(text: "it has no columns") }
        var columns: [OutputColumn] = []
        for entry in entries {
            guard case .list(let pair) = entry, pair.count == 2, case .string(let name) = pair[0], !name.isEmpty else {
                throw Problem(text: "each column must be a name and a type, such as [:day 'date]")
            }
            guard !columns.contains(where: { $0.name == name }) else { throw Problem(text: "\(name) is listed twice") }
            guard let kind = Self.kind(pair[1]) else {
                let names = Self.kinds.map { "'\($0.key)" }.joined(separator: ", ")
                throw Problem(
                    text: "the type of \(name) must be one of \(names) or \"decimal(18,2)\", not \(pair[1].found)"
                )
            }
            columns.append(OutputColumn(name: name, kind: kind))
        }
        return columns
    }

    private static func kind(_ value: SettingValue) -> Kind? {
        if case .list = value { return .nested }
        guard case .string(let text) = value else { return nil }
        let name = text.lowercased().filter { $0 != " " }
        guard name.hasPrefix("decimal("), name.hasSuffix(")") else { return Self.kinds.first { $0.key == name }?.value }
        let numbers = name.dropFirst("decimal(".count).dropLast().split(separator: ",").map { Int($0) ?? -1 }
        guard numbers.count == 2, (1...38).contains(numbers[0]), (0...numbers[0]).contains(numbers[1]) else {
            return nil
        }
        return .decimal(precision: numbers[0], scale: numbers[1])
    }
}
