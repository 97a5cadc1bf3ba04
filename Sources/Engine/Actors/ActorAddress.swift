/// The identity of an actor, which is stable across migrations, restarts and upgrades of its program.
package struct ActorAddress: Hashable, Sendable {
    /// The name under which the actor's program runs, such as `shop.fl`.
    package let program: String

    /// The name of the actor's type in its program.
    package let type: String

    /// The canonical encoding of the key, as written by ``ValueCodec/encodeKey(_:into:)``, or nil if the type has only
    /// one actor.
    package let key: [UInt8]?

    package init(program: String, type: String, key: [UInt8]? = nil) {
        self.program = program
        self.type = type
        self.key = key
    }

    /// Creates the address of an actor whose key is a string.
    package init(program: String, type: String, textKey: String) {
        self.init(program: program, type: type, key: ValueCodec.encoding(ofText: textKey))
    }
}

/// The identifier of a request from a client that waits for the reply.
///
/// A client is a caller other than an actor, such as a service or a program's top-level code.
package struct ActorRequest: Hashable, Sendable {
    package let client: Int64
    package let number: Int64

    package init(client: Int64, number: Int64) {
        self.client = client
        self.number = number
    }
}

/// The destination of a message.
package enum ActorTarget: Hashable, Sendable {
    case actor(ActorAddress)

    /// A client that receives the message as the reply to its request.
    case client(ActorRequest)
}

// MARK: Bytes

extension ActorAddress {
    /// The encoded value that represents the address in programs.
    ///
    /// Two encodings are equal if and only if the addresses are equal.
    package var encoding: [UInt8] {
        var buffer = ByteBuffer()
        buffer.append(ValueCodec.Mark.map)
        buffer.append(littleEndian: UInt32(self.key == nil ? 2 : 3))
        Self.append("actor", self.type, to: &buffer)
        Self.append("program", self.program, to: &buffer)
        if let key = self.key {
            Self.append(ValueCodec.Mark.keyword, Array("key".utf8)[...], to: &buffer)
            // A string key is stored without a length prefix, but needs one when it is nested in this map.
            if let mark = key.first, ValueCodec.Mark.isText(mark) {
                Self.append(mark, key.dropFirst(), to: &buffer)
            } else {
                for byte in key { buffer.append(byte) }
            }
        }
        return buffer.bytes.array
    }

    /// Decodes an address, or returns nil if the bytes are not a valid address.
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
