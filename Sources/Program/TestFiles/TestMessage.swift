internal import RecordCodecs
internal import WireFormat

/// A record that a test gives to a source or receives from a sink.
package struct TestMessage: Sendable {
    package struct Invalid: Error {
        package let message: String
    }

    package static let usage =
        #"write an object such as {"key": "a", "value": {"n": 1}, "time": 1000, "headers": {"type": "b"}}"#

    package var key: [UInt8]?

    /// The value, or nil for a tombstone.
    package var value: [UInt8]?
    package var time: Int64?
    package var headers: [(name: String, value: [UInt8]?)] = []

    package init(key: [UInt8]? = nil, value: [UInt8]?) { (self.key, self.value) = (key, value) }

    /// Parses a row of a step with `as messages`, in which a string stands for its bytes.
    package init(parsing row: [UInt8], isExpected: Bool = false) throws(Invalid) {
        func bytes(_ value: JSONValue) -> [UInt8]? {
            value == .null ? nil : Array((value.stringValue ?? value.text).utf8)
        }
        guard let members = JSONValue(row: row)?.objectMembers, members.contains(where: { $0.name == "value" }) else {
            throw Invalid(message: "a message must be a JSON object with the member \"value\"")
        }
        for member in members {
            switch (member.name, member.value) {
            case ("key", let value): self.key = bytes(value)
            case ("value", let value): self.value = bytes(value)
            case ("time", _) where isExpected:
                throw Invalid(
                    message: "an expectation cannot compare the time of a message; remove the member \"time\""
                )
            case ("time", .encoded(let digits)) where Int64(digits) != nil: self.time = Int64(digits)
            case ("headers", .object(let headers)): self.headers = headers.map { ($0.name, bytes($0.value)) }
            default:
                throw Invalid(message: "the member \"\(member.name)\" of a message is unknown or has the wrong type")
            }
        }
    }

    /// The row for a step with `as messages`, without the time.
    package var row: [UInt8] {
        func json(_ bytes: [UInt8]?) -> JSONValue {
            bytes.map { JSONValue(row: $0) ?? .string(String(decoding: $0, as: UTF8.self)) } ?? .null
        }
        let headers = self.headers.map { JSONValue.Member($0.name, json($0.value)) }
        let members: KeyValuePairs<String, JSONValue?> = [
            "key": self.key.map(json), "value": json(self.value), "headers": headers.isEmpty ? nil : .object(headers),
        ]
        return Array(JSONValue(members).text.utf8)
    }
}
