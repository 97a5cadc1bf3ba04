/// A reply to an actor that may be waiting for it.
///
/// It is encoded as a list of three elements: a reserved name, the request number, and the ordinary message to deliver
/// if the actor is not waiting. Because it is an ordinary value, it passes through durable mailboxes, timers and other
/// nodes like any message.
package struct NumberedReply: Hashable, Sendable {
    package let request: Int64

    /// The encoded `(answer REQUEST VALUE)` or `(failed REQUEST REASON)`.
    package let message: [UInt8]

    static var name: Value { Value(.symbol, lasting: " reply") }

    /// The part of the encoding that precedes the request number.
    private static var prefix: Bytes { Value(.string, lasting: "\u{9}\u{3}\0\0\0\u{8}\u{6}\0\0\0 reply\u{4}").text }

    /// Decodes a numbered reply, or returns nil if the content is any other message.
    package init?(_ content: [UInt8]) {
        let parts = content.withBytes { bytes -> (Int64, [UInt8])? in
            let message = Self.message(in: bytes)
            guard message.count < bytes.count else { return nil }
            return (bytes.littleEndian(Int64.self, at: Self.prefix.count), message.array)
        }
        guard let parts else { return nil }
        (self.request, self.message) = parts
    }

    /// Returns the request number of a message whose sender may wait for the reply, or nil for other messages.
    package static func request(askedBy content: [UInt8]) -> Int64? {
        // The request number is the last map entry in the message's last argument.
        let name = Value(.string, lasting: "\u{7}\u{8}\0\0\0question\u{4}").text
        return content.withBytes { bytes in
            let start = bytes.count - name.count - 8
            guard start > 0, Bytes.areEqual(bytes.slice(start, start + name.count), name) else { return nil }
            return bytes.littleEndian(Int64.self, at: start + name.count)
        }
    }

    /// Returns the message inside a numbered reply, or any other content unchanged.
    @inline(__always)
    static func message(in content: Bytes) -> Bytes {
        let end = self.prefix.count &+ 8
        guard content.count > end, content.slice(0, self.prefix.count).matches(self.prefix) else {
            return content
        }
        return content.slice(end, content.count)
    }
}
