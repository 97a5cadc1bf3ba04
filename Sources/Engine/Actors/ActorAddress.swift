/// Who an actor is: the same after moves and restarts, and in later versions of its program.
package struct ActorAddress: Hashable, Sendable {
    /// The name under which its program runs, such as `shop.fl`.
    package let program: String

    /// What the program calls its type.
    package let type: String

    /// The canonical encoding of its key, as ``ValueCodec/encodeKey(_:into:)`` writes it; nil where a type has one actor.
    package let key: [UInt8]?

    package init(program: String, type: String, key: [UInt8]? = nil) {
        self.program = program
        self.type = type
        self.key = key
    }

    /// An actor whose key is a text.
    package init(program: String, type: String, textKey: String) {
        self.init(program: program, type: type, key: ValueCodec.encoding(ofText: textKey))
    }
}

/// A question of somebody who isn't an actor, and waits for its answer: the top level of a program, a service.
package struct ActorQuestion: Hashable, Sendable {
    package let client: Int64
    package let number: Int64

    package init(client: Int64, number: Int64) {
        self.client = client
        self.number = number
    }
}

/// Where a message goes.
package enum ActorTarget: Hashable, Sendable {
    case actor(ActorAddress)

    /// The message is the answer.
    case client(ActorQuestion)
}

// MARK: Bytes

extension ActorAddress {
    /// The encoded value that programs have of it: equal for equal addresses, and for no others.
    package var encoding: [UInt8] {
        var buffer = ByteBuffer()
        buffer.append(ValueCodec.Mark.map)
        buffer.append(littleEndian: UInt32(self.key == nil ? 2 : 3))
        Self.append("actor", self.type, to: &buffer)
        Self.append("program", self.program, to: &buffer)
        if let key = self.key {
            Self.append(ValueCodec.Mark.keyword, Array("key".utf8)[...], to: &buffer)
            // Text has its length in front only where it is part of a value.
            if let mark = key.first, ValueCodec.Mark.isText(mark) {
                Self.append(mark, key.dropFirst(), to: &buffer)
            } else {
                for byte in key { buffer.append(byte) }
            }
        }
        return buffer.bytes.array
    }

    /// - Returns: Nil where the bytes are no address.
    package init?(encoding: [UInt8]) {
        var arena = Arena(limitBytes: ActorLimits.valueBytes * 4, firstBytes: 512)
        guard let value = try? ValueCodec.decode(encoding, in: &arena),
            case .actor(let address)? = ActorReference(value)?.target
        else { return nil }
        self = address
    }

    private static func append(_ name: String, _ text: String, to buffer: inout ByteBuffer) {
        self.append(ValueCodec.Mark.keyword, Array(name.utf8)[...], to: &buffer)
        self.append(ValueCodec.Mark.string, Array(text.utf8)[...], to: &buffer)
    }

    private static func append(_ mark: UInt8, _ text: ArraySlice<UInt8>, to buffer: inout ByteBuffer) {
        buffer.append(mark)
        buffer.append(littleEndian: UInt32(text.count))
        for byte in text { buffer.append(byte) }
    }
}

extension ValueCodec.Mark {
    fileprivate static func isText(_ mark: UInt8) -> Bool {
        [self.string, self.keyword, self.symbol, self.longInteger].contains(mark)
    }
}
