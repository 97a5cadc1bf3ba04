/// What answers an actor that may wait for it: the list of a name that no program writes, the number of the question, and the
/// message that the actor gets where it doesn't wait.
///
/// As it is a value, it travels like any message: through mailboxes of the log, timers and other nodes.
package struct NumberedReply: Hashable, Sendable {
    package let question: Int64

    /// `(answer QUESTION VALUE)`, or `(failed QUESTION REASON)`.
    package let message: [UInt8]

    static var name: Value { Value(.symbol, lasting: " reply") }

    /// The encoding up to the bytes of the number.
    private static var prefix: Bytes { Value(.string, lasting: "\u{9}\u{3}\0\0\0\u{8}\u{6}\0\0\0 reply\u{4}").text }

    /// Nil for any other content.
    package init?(_ content: [UInt8]) {
        let parts = content.withBytes { bytes -> (Int64, [UInt8])? in
            let message = Self.message(in: bytes)
            guard message.count < bytes.count else { return nil }
            return (bytes.littleEndian(Int64.self, at: Self.prefix.count), message.array)
        }
        guard let parts else { return nil }
        (self.question, self.message) = parts
    }

    /// The number of the question that a message asks, where an actor may wait for its answer.
    package static func question(askedBy content: [UInt8]) -> Int64? {
        // The last entry of the last argument.
        let name = Value(.string, lasting: "\u{7}\u{8}\0\0\0question\u{4}").text
        return content.withBytes { bytes in
            let start = bytes.count - name.count - 8
            guard start > 0, Bytes.areEqual(bytes.slice(start, start + name.count), name) else { return nil }
            return bytes.littleEndian(Int64.self, at: start + name.count)
        }
    }

    /// The message inside a reply; any other content as it is.
    @inline(__always)
    static func message(in content: Bytes) -> Bytes {
        let end = self.prefix.count &+ 8
        guard content.count > end, Bytes.areEqual(content.slice(0, self.prefix.count), self.prefix) else {
            return content
        }
        return content.slice(end, content.count)
    }
}
