internal import Engine

extension ActorMessage {
    /// Returns the name of a message, such as `increment` for `(increment 5)`, or nil if the message has no name.
    static func name(of content: [UInt8]) -> String? {
        var arena = Arena(limitBytes: 16 << 20, firstBytes: 4_096)
        guard let message = try? ValueCodec.decode(NumberedReply(content)?.message ?? content, in: &arena) else {
            return nil
        }
        let name = message.tag == .list && message.count > 0 ? message.elements[0] : message
        return name.tag == .symbol ? name.text.string : nil
    }
}
