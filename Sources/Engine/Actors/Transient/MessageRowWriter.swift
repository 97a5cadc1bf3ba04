internal import FluentSyntax

/// An encoder that turns messages for the program's own transient actors into batch rows, without allocating.
///
/// It handles only the common cases. In all others it returns nil or false, and the caller falls back to
/// ``ActorMessage``, which also reports errors.
package struct MessageRowWriter: ~Copyable {
    /// The storage for the strings in ``programName`` and ``types``.
    private var texts: Arena
    let programName: Value
    let types: [(name: Value, placement: ActorPlacement, isDurable: Bool)]

    /// The batch that is being written.
    var rows = ByteBuffer()

    package init(_ types: [ActorType], program: String) {
        var texts = Arena(limitBytes: .max, firstBytes: 256)
        self.programName = texts.makeText(.string, utf8: program) ?? .nil
        self.types = types.map { (texts.makeText(.string, utf8: $0.name) ?? .nil, $0.placement, $0.isDurable) }
        self.texts = texts
    }

    // MARK: Actor references, which point into this writer's strings

    @inline(__always)
    private func type(called name: Value) -> Int? {
        guard name.isText else { return nil }
        return self.types.firstIndex { Bytes.areEqual($0.name.text, name.text) }
    }

    @inline(__always)
    func reference(_ type: Int, _ key: Value, in arena: inout Arena) -> Value? {
        ActorReference.value(self.types[type].name, of: self.programName, key: key.has(.nil) ? nil : key, in: &arena)
    }

    /// Evaluates `(actor TYPE KEY)`.
    ///
    /// Returns nil if the arguments are invalid or the key might not be in canonical form.
    package func reference(_ arguments: UnsafeBufferPointer<Value>, in arena: inout Arena) -> Value? {
        guard let type = self.type(called: unsafe arguments[0]) else { return nil }
        let key = unsafe arguments.count > 1 ? arguments[1] : .nil
        let isShort = key.has(.string) && key.count + self.types[type].name.count + 1 < DataLimits.keyBytes
        let fits =
            switch self.types[type].placement {
            case .singleton: key.has(.nil)
            case .keyed: key.has(.integer) || isShort
            case .anywhere: false
            }
        return fits ? self.reference(type, key, in: &arena) : nil
    }

    /// Returns the index of the target's type if the target is a transient actor of this program.
    @inline(__always)
    func transientType(of target: ActorReference.Fields) -> Int? {
        guard target.program.isText, Bytes.areEqual(target.program.text, self.programName.text),
            let type = self.type(called: target.type), !self.types[type].isDurable
        else { return nil }
        return type
    }

    // MARK: Rows

    /// Appends a message.
    ///
    /// Returns false and writes nothing if the key or content cannot be encoded or is too large.
    @inline(__always)
    mutating func append(_ content: Value, to type: Int, _ key: Value?) -> Bool {
        let start = MessageRow.begin(in: &self.rows)
        do throws(ValueWalkError) {
            if let key { try ValueCodec.encodeKey(key, into: &self.rows) }
            let keyEnd = self.rows.count
            let keyCount = keyEnd - start - MessageRow.headerBytes
            try ValueCodec.encodeNamingFunctions(content, into: &self.rows)
            guard keyCount <= DataLimits.keyBytes, self.rows.count - keyEnd <= ActorLimits.valueBytes else {
                throw .tooLarge
            }
            MessageRow.end(at: start, type, keyCount, isSignal: false, in: &self.rows)
            return true
        } catch {
            self.rows.truncate(to: start)
            return false
        }
    }

    /// Encodes a message from a client that is not an actor.
    ///
    /// If `asker` (an ``ActorRequest`` as a value) is given, the message is sent as a request. Returns the row, which
    /// is valid until the next call, and the index of the receiver's shard.
    package mutating func row(
        of message: Value,
        to target: Value,
        asker: Value?,
        shardCount: Int,
        in arena: inout Arena
    ) -> (bytes: Bytes, shard: Int)? {
        let fields = ActorReference.Fields(target)
        guard fields.reply.has(.nil), let type = self.transientType(of: fields) else { return nil }
        let content =
            asker == nil
            ? ActorMessage.content(message, forActor: fields, in: &arena)
            : ActorMessage.content(asking: message, in: &arena) { _, _ in asker }
        self.rows.removeAll()
        guard let content, self.append(content, to: type, fields.key) else { return nil }
        return (self.rows.bytes, MessageRow(at: 0, of: self.rows.bytes).name.shard(of: shardCount))
    }
}
