import ActorsCore
import Engine
import FluentSyntax
import HTTPTypes

/// Conversions between actor messages and JSON.
///
/// `["increment", 5]` is `(increment 5)`, and `"get"` is `get`.
enum MessageJSON {
    private static let nowhere = SourceRange(start: 0, end: 0)

    /// Encodes a message for storage in an actor's mailbox.
    ///
    /// `request` is the reply address, if a reply is expected.
    static func content(
        of message: Value,
        to address: ActorAddress,
        asking request: ActorRequest?,
        in arena: inout Arena
    ) throws -> [UInt8] {
        guard request == nil || !message.has(.list) || message.count > 0 else {
            throw Problem(.badRequest, #"cannot send an empty message: it needs a name, as in ["add", 5]"#)
        }
        guard let target = address.value(in: &arena), let message = self.named(message, in: &arena) else {
            throw Problem(.contentTooLarge, "cannot send the message: it is too large")
        }
        do throws(EvaluationError) {
            guard let request else {
                return try ActorMessage(message, to: target, from: address.program, at: self.nowhere, in: &arena)
                    .content
            }
            return try ActorMessage(
                asking: target,
                message,
                for: .client(request),
                from: address.program,
                at: self.nowhere,
                in: &arena
            )
            .content
        } catch {
            // Remove the function name, which is meant for errors in programs.
            let reason = error.code.message.trimmingPrefix("!: ").trimmingPrefix("?: ")
            throw Problem(.badRequest, "cannot send the message: \(reason)")
        }
    }

    /// Converts the leading string of a message to a symbol.
    ///
    /// Returns nil if memory runs out.
    private static func named(_ message: Value, in arena: inout Arena) -> Value? {
        if message.has(.string) { return Value(.symbol, text: message.text) }
        guard message.has(.list), message.count > 0, message.elements[0].has(.string) else { return message }
        guard let elements = arena.makeElements(message.count) else { return nil }
        for index in 0..<message.count { elements[index] = message.elements[index] }
        elements[0] = Value(.symbol, text: message.elements[0].text)
        return Value(.list, of: elements)
    }

    /// Returns a mailbox message as JSON for display.
    static func json(of message: [UInt8]) -> String {
        switch try? MailboxMessage(message) {
        case .message(let content, _):
            return ValueDocument.decode(NumberedReply(content)?.message ?? content) { value, arena in
                ValueDocument.json(of: self.withoutReplyAddress(value, in: &arena))
            } ?? "null"
        case .spawn: return #"["spawn-actor"]"#
        case .watch: return #"["watch"]"#
        case .restart, .restartOthers: return #"["restart"]"#
        case .reply(_, let content): return "[\"answer\",\(ValueDocument.json(of: content))]"
        case nil: return "null"
        }
    }

    /// Returns a request message without its last argument, which is the reply address.
    private static func withoutReplyAddress(_ message: Value, in arena: inout Arena) -> Value {
        guard message.has(.list), message.count > 1 else { return message }
        let last = message.elements[message.count - 1]
        let names = last.has(.map) ? (0..<last.count).map { last.pairs[2 * $0].text.string } : []
        guard names.contains("reply"), names.contains("client") || names.contains("actor"),
            let elements = arena.makeElements(message.count - 1)
        else { return message }
        for index in 0..<(message.count - 1) { elements[index] = message.elements[index] }
        return Value(.list, of: elements)
    }
}
