internal import WireFormat

/// The framing of the Language Server Protocol, in which a header with `Content-Length` precedes each message.
struct MessageFrames {
    /// The maximum size of a header; the bytes of a longer one are discarded up to the next `Content-Length`.
    static let headerBytesLimit = 8 << 10

    /// The maximum size of a message, which is skipped if it is larger.
    static let messageBytesLimit = 32 << 20

    private static let headerEnd = Array("\r\n\r\n".utf8)
    private static let lengthField = Array("content-length:".utf8)

    private var unread: [UInt8] = []
    private var expectedCount: Int?
    private var skippedCount = 0

    static func frame(_ message: JSONValue) -> [UInt8] {
        let text = message.text
        return Array("Content-Length: \(text.utf8.count)\r\n\r\n\(text)".utf8)
    }

    /// Returns the messages that the bytes complete, and an error for each frame that is malformed.
    mutating func receive(_ bytes: [UInt8]) -> [Result<[UInt8], ProtocolError>] {
        self.unread += bytes
        var (start, messages) = (0, [Result<[UInt8], ProtocolError>]())
        while true {
            let skipped = min(self.skippedCount, self.unread.count - start)
            (start, self.skippedCount) = (start + skipped, self.skippedCount - skipped)
            if let count = self.expectedCount {
                guard self.unread.count - start >= count else { break }
                messages.append(.success(Array(self.unread[start..<start + count])))
                (start, self.expectedCount) = (start + count, nil)
                continue
            }
            let window = self.unread[start...].prefix(Self.headerBytesLimit)
            if let end = window.firstRange(of: Self.headerEnd) {
                let problem = self.readHeader(Array(self.unread[start..<end.lowerBound]))
                if let problem { messages.append(.failure(ProtocolError(.parse, problem))) }
                start = end.upperBound
            } else {
                guard window.count == Self.headerBytesLimit else { break }
                messages.append(.failure(ProtocolError(.parse, "a header exceeds \(Self.headerBytesLimit) bytes")))
                // The other half may contain the start of a valid header.
                start += Self.headerBytesLimit / 2
            }
        }
        if start > 0 { self.unread.removeFirst(start) }
        return messages
    }

    /// Prepares for the message that a header announces, or returns the problem with the header.
    private mutating func readHeader(_ header: [UInt8]) -> String? {
        // The field need not start a line, because the body of a malformed frame may precede it.
        let lowered: [UInt8] = header.map { $0 &- 0x41 < 26 ? $0 | 0x20 : $0 }
        guard let field = lowered.ranges(of: Self.lengthField).last else { return "a header has no Content-Length" }
        let digits = lowered[field.upperBound...].prefix { $0 != 0x0D }.filter { $0 != 0x20 }
        guard let count = Int(String(decoding: digits, as: UTF8.self)), count >= 0 else {
            return "the Content-Length of a header is not a number of bytes"
        }
        guard count <= Self.messageBytesLimit else {
            self.skippedCount = count
            return "a message has \(count) bytes, but the limit is \(Self.messageBytesLimit)"
        }
        self.expectedCount = count
        return nil
    }
}

/// An error of JSON-RPC.
struct ProtocolError: Error {
    enum Code: Int64 {
        case parse = -32700
        case invalidRequest = -32600
        case unknownMethod = -32601
        case invalidParameters = -32602
        case notInitialized = -32002
    }

    let code: Code
    let message: String

    init(_ code: Code, _ message: String) { (self.code, self.message) = (code, message) }
}
