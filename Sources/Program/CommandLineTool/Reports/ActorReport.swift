import CoreTypes
import Engine

/// Functions that format a node's responses about actors as human-readable reports.
///
/// Values are shown unchanged, as JSON.
enum ActorReport {
    private static let memoryBytes = 64 << 20

    /// Formats a response from `/v1/actors/TYPE/KEY`, or a list of actors.
    static func text(of reply: String) -> String { self.read(reply) { self.text(of: $0) } ?? reply }

    /// Parses a JSON response and passes its members to `body`.
    ///
    /// The members are valid only during that call. Returns nil if the response is not JSON.
    private static func read<Result>(_ reply: String, _ body: ([String: Value]) -> Result) -> Result? {
        let bytes = Array(reply.utf8)
        var arena = Arena(limitBytes: self.memoryBytes + 64 * bytes.count)
        return unsafe bytes.withUnsafeBufferPointer { buffer in
            guard let start = buffer.baseAddress,
                let value = try? JSONReader.read(unsafe Bytes(start: start, count: buffer.count), in: &arena)
            else { return nil }
            return body(self.members(of: value))
        }
    }

    private static func members(of value: Value) -> [String: Value] {
        guard value.has(.map) else { return [:] }
        let pairs = (0..<value.count).map { (value.pairs[2 * $0].text.string, value.pairs[2 * $0 + 1]) }
        return Dictionary(pairs) { $1 }
    }

    private static func text(of members: [String: Value]) -> String {
        if let actors = members["actors"] {
            var rows = self.elements(of: actors).map { actor in
                let actor = self.members(of: actor)
                return [self.json(actor["key"]), self.json(actor["letters"]), self.json(actor["state"])]
            }
            let known = Set(rows.map { $0[0] })
            for actor in self.elements(of: members["longest"]).map({ self.members(of: $0) }) {
                let key = self.json(actor["key"])
                if !known.contains(key) { rows.append([key, self.json(actor["letters"]), "not started yet"]) }
            }
            let end =
                (members["next"] ?? members["hasMore"]) == nil
                ? "" : "more actors exist; specify a key to show one of them\n"
            return TextTable.text([["KEY", "WAITING", "STATE"]] + rows) + end
        }
        var rows = [
            ["actor", self.name(of: members)], ["program", members["program"]?.text.string ?? ""],
            ["state", self.json(members["state"])], ["waiting", self.json(members["letters"])],
        ]
        if let count = members["delayedLetters"], count.integer > 0 { rows.append(["delayed", self.json(count)]) }
        for name in ["oldest", "node", "durable", "copy"] {
            if let value = members[name] { rows.append([name, self.json(value)]) }
        }
        for message in self.elements(of: members["deadLetters"]) {
            let message = self.members(of: message)
            let text = "\(self.json(message["message"])): \(message["reason"]?.text.string ?? "")"
            rows += text.split(separator: "\n").enumerated().map {
                [$0.offset == 0 ? "dead letter" : "", String($0.element)]
            }
        }
        return TextTable.text(rows)
    }

    /// Returns the actor's type and its key, if any, as in `cart ann`.
    private static func name(of members: [String: Value]) -> String {
        let parts = [members["type"], members["key"]].compactMap(\.self)
        return parts.map { $0.has(.string) ? $0.text.string : self.json($0) }.joined(separator: " ")
    }

    private static func elements(of list: Value?) -> [Value] {
        guard let list, list.has(.list) else { return [] }
        return (0..<list.count).map { list.elements[$0] }
    }

    private static func json(_ value: Value?) -> String {
        var buffer = ByteBuffer()
        var json = ValueJSON()
        guard let value, (try? json.append(value, to: &buffer)) != nil else { return "" }
        return buffer.bytes.string
    }

    // MARK: Why

    /// Diagnoses a program's actors, and also returns the actor type with the most dead letters.
    ///
    /// The diagnosis is empty if the program has no actors. `reply` is a response from `/v1/actors?program=…`.
    static func verdicts(of reply: String) -> (lines: [String], worstType: String?) {
        self.read(reply) { members in
            let types = self.elements(of: members["types"]).map { self.members(of: $0) }
            guard !types.isEmpty else { return ([], nil) }
            let worst = types.max { $0["deadLetters"]?.integer ?? 0 < $1["deadLetters"]?.integer ?? 0 }
            let hasWorst = worst?["deadLetters"]?.integer ?? 0 > 0
            guard let longest = members["longest"].map({ self.members(of: $0) }) else {
                // The mailboxes of transient actors are not in the replicated log, so use the totals for each type.
                let busiest = types.max { $0["letters"]?.integer ?? 0 < $1["letters"]?.integer ?? 0 }
                if let busiest, busiest["letters"]?.integer ?? 0 > 0 {
                    let line =
                        "\(self.name(of: busiest)) has the most queued messages: \(self.messages(busiest["letters"]))"
                    return ([line], hasWorst ? worst?["type"]?.text.string : nil)
                }
                let others = hasWorst ? "" : ", and there are no dead letters"
                return (["no messages are queued\(others)"], hasWorst ? worst?["type"]?.text.string : nil)
            }
            var lines = [
                "\(self.name(of: longest)) has the largest mailbox: \(self.messages(longest["letters"]))"
            ]
            if let oldest = members["oldest"].map({ self.members(of: $0) }) {
                let name = self.name(of: oldest)
                let owner = name == self.name(of: longest) ? "it" : name
                lines.append("the oldest message is queued for \(owner): \(self.json(oldest["oldest"]))")
            }
            return (lines, hasWorst ? worst?["type"]?.text.string : nil)
        } ?? ([], nil)
    }

    /// Summarises a response from `/v1/dead-letters?type=…`, or returns nil if no dead letters remain.
    static func failure(of type: String, in reply: String) -> String? {
        self.read(reply) { members in
            let reasons = self.elements(of: members["deadLetters"]).compactMap {
                self.members(of: $0)["reason"]?.text.string
            }
            let counts = Dictionary(grouping: reasons) { $0 }.mapValues(\.count)
            // If several reasons are equally frequent, use the newest.
            guard let most = counts.values.max(), let reason = reasons.first(where: { counts[$0] == most }) else {
                return nil
            }
            return "\(type) failed to process \(self.messages(members["count"])); the most common reason is: \(reason)"
        } ?? nil
    }

    private static func messages(_ count: Value?) -> String {
        let count = count?.integer ?? 0
        return count == 1 ? "1 message" : "\(Quantity.exact(count)) messages"
    }

    /// Returns the given text as a quoted JSON string.
    static func quoted(_ text: String) -> String {
        let bytes = Array(text.utf8)
        return unsafe bytes.withUnsafeBufferPointer { buffer in
            guard let start = buffer.baseAddress else { return "\"\"" }
            var quoted = ByteBuffer(capacity: bytes.count + 2)
            ValueJSON.appendString(unsafe Bytes(start: start, count: bytes.count), to: &quoted)
            return quoted.bytes.string
        }
    }
}
