internal import FluentSyntax

/// An allocation-free encoder that appends messages for this program's transient actors to a batch.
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
        for index in 0..<self.types.count where self.types[index].name.text.matches(name.text) { return index }
        return nil
    }

    @inline(__always)
    func reference(_ type: Int, _ key: Value, in arena: inout Arena) -> Value? {
        ActorReference.value(self.types[type].name, of: self.programName, key: key.has(.nil) ? nil : key, in: &arena)
    }

    /// Evaluates `(actor TYPE KEY)`.
    ///
    /// Returns nil if the arguments are invalid or the key might not be in canonical form.
    package func reference(_ arguments: UnsafeBufferPointer<Value>, in arena: inout Arena) -> Value? {
        unsafe self.reference(called: arguments[0], arguments.count > 1 ? arguments[1] : .nil, in: &arena)
    }

    @inline(__always)
    func reference(called name: Value, _ key: Value, in arena: inout Arena) -> Value? {
        guard let type = self.type(called: name) else { return nil }
        let isShort = key.has(.string) && key.count &+ name.count &+ 1 < DataLimits.keyBytes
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
        guard target.program.isText, target.program.text.matches(self.programName.text),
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
        self.appendShort(content, to: type, key) || self.appendLong(content, to: type, key)
    }

    /// Appends a message on the fast path, which requires that ``ShortValueCodec`` can encode it and that the key is
    /// already canonical.
    @inline(__always)
    private mutating func appendShort(_ content: Value, to type: Int, _ key: Value?) -> Bool {
        self.rows.reserve(ShortValueCodec.reservedBytes)
        let start = unsafe self.rows.end
        let limit = unsafe start + min(self.rows.spareCount, ShortValueCodec.bytesLimit)
        let keyStart = unsafe start + MessageRow.headerBytes
        var keyEnd = unsafe keyStart
        if let key {
            guard key.has(.integer) || key.has(.string) && key.count < DataLimits.keyBytes,
                let end = unsafe ShortValueCodec.write(key, at: keyStart, limit: limit)
            else { return false }
            unsafe keyEnd = end
        }
        let name = unsafe ActorName(type, Bytes(start: keyStart, count: keyEnd - keyStart))
        guard let end = unsafe ShortValueCodec.write(content, at: keyEnd, limit: limit) else { return false }
        unsafe MessageRow.writeHeader(name, contentCount: end - keyEnd, isSignal: false, at: start)
        unsafe self.rows.accept(upTo: end)
        return true
    }

    @inline(never)
    private mutating func appendLong(_ content: Value, to type: Int, _ key: Value?) -> Bool {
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

    /// Encodes a message from a sender that is not an actor.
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
