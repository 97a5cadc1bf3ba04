internal import ActorsCore
internal import DataCore
internal import Engine

/// Human-readable formatting of the names and values in a simulation trace.
enum StoryText {
    static let program = "the program"

    /// The maximum number of characters to show for a value.
    private static let limit = 100

    /// Returns an actor's name, such as `counter` or `account "a"`.
    static func name(_ address: ActorAddress) -> String {
        guard let key = address.key else { return address.type }
        return "\(address.type) \(self.text(key))"
    }

    /// Returns a key's name, such as `accounts "a"` for a map entry.
    static func name(_ key: DataKey) -> String {
        let name = key.space.split(separator: ":", maxSplits: 1).last.map(String.init) ?? key.space
        return key.key.isEmpty ? name : "\(name) \(self.text(Array(key.key)))"
    }

    /// Returns the kind prefix of a key's space, such as `map`, `queue` or `lock`, which precedes the user-defined
    /// name.
    static func form(of key: DataKey) -> String {
        key.space.split(separator: ":", maxSplits: 1).first.map(String.init) ?? key.space
    }

    static func text(_ encoding: [UInt8]) -> String {
        var arena = self.makeArena()
        guard let value = try? ValueCodec.decode(encoding, in: &arena) else { return "\(encoding.count) bytes" }
        return self.text(value)
    }

    static func text(_ value: Value) -> String {
        if let type = self.member("actor", of: value), type.isText {
            let key = self.member("key", of: value).map { " \(self.text($0))" } ?? ""
            return "\(type.text.string)\(key)"
        }
        if self.member("reply", of: value) != nil { return "the caller" }
        if value.tag == .nil { return "nil" }
        var buffer = ByteBuffer()
        var text = ValueText()
        guard (try? text.append(value, to: &buffer)) != nil else { return "…" }
        let shown = String(decoding: buffer.bytes.array, as: UTF8.self)
        return self.shortened(value.tag == .string ? "\"\(shown)\"" : shown)
    }

    /// Formats a message as it appears in source code, such as `(take 2)`.
    static func call(_ elements: [Value]) -> String { "(\(elements.map { self.text($0) }.joined(separator: " ")))" }

    static func text(milliseconds: Int64) -> String {
        let units: [(name: String, milliseconds: Int64)] = [("h", 3_600_000), ("min", 60_000), ("s", 1_000)]
        let unit = units.first { milliseconds.isMultiple(of: $0.milliseconds) } ?? ("ms", 1)
        return "\(milliseconds / unit.milliseconds) \(unit.name)"
    }

    static func shortened(_ text: String) -> String {
        text.count > self.limit ? text.prefix(self.limit - 1) + "…" : text
    }

    static func makeArena() -> Arena { Arena(limitBytes: 64 << 20, firstBytes: 4_096) }

    static func member(_ name: String, of value: Value) -> Value? {
        guard value.tag == .map else { return nil }
        for index in 0..<value.count where value.pairs[2 * index].isText && value.pairs[2 * index].text.string == name {
            return value.pairs[2 * index + 1]
        }
        return nil
    }
}

/// A message to an actor, decoded for a simulation trace.
struct StoryMessage {
    enum Kind {
        case statement
        /// A request whose sender waits for a reply.
        case request
        /// A reply to the given request.
        case reply(String)
        case failure(String)
    }

    let kind: Kind

    /// The message as it appears in source code, the value of a reply, or the reason for a failure.
    let text: String

    init(_ content: [UInt8]) {
        var arena = StoryText.makeArena()
        guard let value = try? ValueCodec.decode(NumberedReply(content)?.message ?? content, in: &arena) else {
            (self.kind, self.text) = (.statement, "\(content.count) bytes")
            return
        }
        guard value.tag == .list, value.count > 0 else {
            (self.kind, self.text) = (.statement, StoryText.text(value))
            return
        }
        let elements = (0..<value.count).map { value.elements[$0] }
        if elements.count == 3, elements[0].tag == .symbol, elements[1].tag == .list {
            let request = StoryText.call((0..<elements[1].count).map { elements[1].elements[$0] })
            let name = elements[0].text.string
            if name == "answer" || name == "failed" {
                self.kind = name == "answer" ? .reply(request) : .failure(request)
                self.text = StoryText.text(elements[2])
                return
            }
        }
        let isRequest = StoryText.member("reply", of: elements[elements.count - 1]) != nil
        self.kind = isRequest ? .request : .statement
        self.text = StoryText.call(isRequest ? elements.dropLast() : elements)
    }
}
