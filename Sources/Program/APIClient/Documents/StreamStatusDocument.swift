package import JobsCore

/// The JSON representation of a stream's metrics, with the same members that `weir why --json` prints.
package struct StreamStatusDocument: Codable, Sendable {
    private struct Key: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }

    private enum Value: Decodable {
        case number(Int64)
        case text(String)

        init(from decoder: any Decoder) throws {
            let container = try decoder.singleValueContainer()
            if let number = try? container.decode(Int64.self) {
                self = .number(number)
            } else {
                self = .text(try container.decode(String.self))
            }
        }
    }

    package let status: StreamStatus

    init(_ status: StreamStatus) {
        self.status = status
    }

    package init(from decoder: any Decoder) throws {
        let members = try decoder.singleValueContainer().decode([String: Value?].self)
        self.status = StreamStatus { name in
            switch members[name] ?? nil {
            case .number(let number): .number(number)
            case .text(let text): .text(text)
            case nil: nil
            }
        }
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: Key.self)
        for field in self.status.fields {
            let key = Key(stringValue: StreamStatus.memberName(field.name))
            switch field.value {
            case .text(let text): try container.encode(text, forKey: key)
            case .number(let number): try container.encode(number, forKey: key)
            }
        }
    }
}
