/// A message in the Protocol Buffers wire format.
///
/// `scripts/generate-message-codecs` writes the conformances.
package protocol ProtobufMessage: Equatable, Sendable {
    init()

    /// Reads the value of one field, and returns false if the message has no field with this tag.
    ///
    /// A tag is the field number times eight, plus the wire type.
    mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool
    func write(to writer: inout ProtobufWriter)
}

extension ProtobufMessage {
    package init(serializedBytes bytes: [UInt8]) throws(ProtobufError) {
        self.init()
        var reader = ProtobufReader(bytes)
        try reader.readFields(into: &self)
    }

    /// Creates a message and sets its fields.
    package static func with(_ body: (inout Self) -> Void) -> Self {
        var message = Self()
        body(&message)
        return message
    }

    package func serializedBytes() -> [UInt8] {
        var writer = ProtobufWriter()
        self.write(to: &writer)
        return writer.bytes
    }
}

package enum ProtobufError: String, Error, CustomStringConvertible {
    case truncated = "a field is longer than its message"
    case invalidVarint = "an integer is longer than ten bytes"
    case invalidTag = "a field has an invalid tag"
    case invalidText = "a string is not UTF-8"

    package var description: String { "the message is malformed: \(self.rawValue)" }
}

/// A decoder of Protocol Buffers fields.
///
/// The code generator rejects recursive messages, and unknown fields are skipped, so the schema bounds the nesting
/// depth.
package struct ProtobufReader {
    private let bytes: [UInt8]
    private var position = 0

    /// The end offset of the message that is being read.
    private var end: Int

    fileprivate init(_ bytes: [UInt8]) {
        self.bytes = bytes
        self.end = bytes.count
    }

    mutating func readVarint() throws(ProtobufError) -> UInt64 {
        var value: UInt64 = 0
        for shift in stride(from: 0 as UInt64, to: 70, by: 7) {
            guard self.position < self.end else { throw .truncated }
            let byte = self.bytes[self.position]
            self.position += 1
            value |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return value }
        }
        throw .invalidVarint
    }

    mutating func readBytes() throws(ProtobufError) -> [UInt8] {
        let range = try self.take(try self.readVarint())
        return Array(self.bytes[range])
    }

    mutating func readString() throws(ProtobufError) -> String {
        let range = try self.take(try self.readVarint())
        guard let text = String(validating: self.bytes[range], as: UTF8.self) else { throw .invalidText }
        return text
    }

    /// Reads a nested message.
    ///
    /// Repeated occurrences of a field are merged, so the caller passes the earlier value.
    mutating func readMessage<Message: ProtobufMessage>(
        into message: consuming Message
    ) throws(ProtobufError) -> Message {
        let range = try self.take(try self.readVarint())
        let outerEnd = self.end
        (self.position, self.end) = (range.lowerBound, range.upperBound)
        try self.readFields(into: &message)
        self.end = outerEnd
        return message
    }

    fileprivate mutating func readFields(into message: inout some ProtobufMessage) throws(ProtobufError) {
        while self.position < self.end {
            let tag = try self.readVarint()
            guard tag >= 8, tag <= UInt32.max else { throw .invalidTag }
            if try !message.read(tag: tag, from: &self) { try self.skip(wireType: tag & 7) }
        }
    }

    private mutating func skip(wireType: UInt64) throws(ProtobufError) {
        switch wireType {
        case 0: _ = try self.readVarint()
        case 1: _ = try self.take(8)
        case 2: _ = try self.take(try self.readVarint())
        case 5: _ = try self.take(4)
        default: throw .invalidTag
        }
    }

    private mutating func take(_ count: UInt64) throws(ProtobufError) -> Range<Int> {
        guard count <= self.end - self.position else { throw .truncated }
        defer { self.position += Int(count) }
        return self.position..<(self.position + Int(count))
    }
}

/// An encoder of Protocol Buffers fields.
package struct ProtobufWriter {
    fileprivate var bytes: [UInt8] = []

    fileprivate init() { self.bytes.reserveCapacity(256) }

    mutating func write(varint value: UInt64, tag: UInt64) {
        self.append(tag)
        self.append(value)
    }

    mutating func write(bytes value: [UInt8], tag: UInt64) {
        self.write(varint: UInt64(value.count), tag: tag)
        self.bytes += value
    }

    mutating func write(string value: String, tag: UInt64) {
        self.write(varint: UInt64(value.utf8.count), tag: tag)
        self.bytes += value.utf8
    }

    mutating func write(message: some ProtobufMessage, tag: UInt64) {
        // Most messages are shorter than 128 bytes, so one byte is reserved for the length.
        self.write(varint: 0, tag: tag)
        let start = self.bytes.count
        message.write(to: &self)
        let count = self.bytes.count - start
        guard count >= 0x80 else { return self.bytes[start - 1] = UInt8(count) }
        var length = ProtobufWriter()
        length.append(UInt64(count))
        self.bytes.replaceSubrange((start - 1)..<start, with: length.bytes)
    }

    private mutating func append(_ value: UInt64) {
        var rest = value
        while rest >= 0x80 {
            self.bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        self.bytes.append(UInt8(rest))
    }
}
