/// The identity of a transient actor within its program.
package struct TransientID: Hashable, Sendable {
    /// The index of the actor's type in ``CompiledActors/types``.
    ///
    /// The index is the same on all nodes, because definitions are only ever appended.
    package let type: Int

    /// The key, encoded like ``ActorAddress/key``.
    ///
    /// It is empty for a singleton.
    package let key: [UInt8]

    /// The hash of the actor's ``ActorName``, cached because the standard library hashes a key byte by byte.
    let nameHash: UInt32

    package init(type: Int, key: [UInt8]) { self = key.withBytes { Self(key, ActorName(type, $0)) } }

    fileprivate init(_ key: [UInt8], _ name: ActorName) {
        (self.type, self.key, self.nameHash) = (name.type, key, name.hash)
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.nameHash == right.nameHash && left.type == right.type
            && left.key.withBytes { key in right.key.withBytes { Bytes.areEqual(key, $0) } }
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(self.nameHash) }

    /// Calls `body` with the actor's name, which is valid only during the call.
    @inline(__always)
    func withName<Result>(_ body: (ActorName) -> Result) -> Result {
        self.key.withBytes { body(ActorName(self.type, $0, hash: self.nameHash)) }
    }

    /// Creates an ID from an address.
    ///
    /// Returns nil if the actor is durable or belongs to another program.
    package init?(_ address: ActorAddress, of program: String, _ types: [ActorType]) {
        guard let type = types.firstIndex(where: { !$0.isDurable && $0.name == address.type }),
            address.program == program, (address.key?.count ?? 0) <= DataLimits.keyBytes
        else { return nil }
        self.init(type: type, key: address.key ?? [])
    }

    package func address(of program: String, _ types: [ActorType]) -> ActorAddress {
        ActorAddress(program: program, type: types[self.type].name, key: self.key.isEmpty ? nil : self.key)
    }

    /// Returns the shard that runs the actor on a node with `count` shards.
    package func shard(of count: Int) -> Int { self.withName { $0.shard(of: count) } }
}

/// A non-owning form of ``TransientID``, whose key is borrowed.
///
/// It is used to look up the receiver of each message.
struct ActorName {
    let type: Int
    let key: Bytes

    /// The hash that determines the actor's node and shard.
    ///
    /// It is the same on every node.
    let hash: UInt32

    @inline(__always)
    init(_ type: Int, _ key: Bytes, hash: UInt32) { (self.type, self.key, self.hash) = (type, key, hash) }

    @inline(__always)
    init(_ type: Int, _ key: Bytes) {
        let mixed = (ValueCodec.hash(key) &+ UInt64(truncatingIfNeeded: type)) &* 0x9E37_79B9_7F4A_7C15
        self.init(type, key, hash: UInt32(truncatingIfNeeded: mixed >> 32))
    }

    var id: TransientID { TransientID(self.key.array, self) }

    @inline(__always)
    func shard(of count: Int) -> Int { (Int(self.hash & 0xFFFF) &* count) >> 16 }
}

/// A message or signal in transit to a transient actor.
package struct TransientMessage: Hashable, Sendable {
    package let receiver: TransientID

    /// The encoded content of an ``ActorMessage`` or of a signal.
    package let content: [UInt8]

    /// Whether this is a signal for the actor runtime rather than a message for the actor's receive clauses.
    package let isSignal: Bool

    package init(to receiver: TransientID, _ content: [UInt8], isSignal: Bool = false) {
        (self.receiver, self.content, self.isSignal) = (receiver, content, isSignal)
    }

    package var byteCount: Int { MessageRow.headerBytes + self.receiver.key.count + self.content.count }

    /// The message in the wire format that shards and nodes exchange.
    ///
    /// A batch is a concatenation of such rows.
    package var row: [UInt8] {
        var buffer = ByteBuffer(capacity: self.byteCount)
        self.append(to: &buffer)
        return buffer.bytes.array
    }

    func append(to buffer: inout ByteBuffer) {
        let start = MessageRow.begin(in: &buffer)
        self.receiver.key.withBytes { buffer.append($0) }
        self.content.withBytes { buffer.append($0) }
        MessageRow.end(at: start, self.receiver.type, self.receiver.key.count, isSignal: self.isSignal, in: &buffer)
    }

    /// Splits a batch from another node into one batch per shard.
    ///
    /// Returns nil if the batch is malformed or is not valid for the given actor types.
    package static func divide(_ batch: [UInt8], for types: [ActorType], shardCount: Int) -> [[UInt8]]? {
        batch.withBytes { bytes in
            var shards = Array(repeating: [UInt8](), count: shardCount)
            var position = 0
            while position < bytes.count {
                guard bytes.count - position >= MessageRow.headerBytes else { return nil }
                let row = MessageRow(at: position, of: bytes)
                guard row.bytes.count <= bytes.count - position, row.name.key.count <= DataLimits.keyBytes,
                    row.name.type < types.count, !types[row.name.type].isDurable,
                    ActorName(row.name.type, row.name.key).hash == row.name.hash
                else { return nil }
                unsafe shards[row.name.shard(of: shardCount)].append(contentsOf: row.bytes.buffer)
                position += row.bytes.count
            }
            return shards
        }
    }
}

/// A message inside a batch.
///
/// | bytes | content                                                   |
/// | ----: | --------------------------------------------------------- |
/// |     4 | ``ActorName/hash``                                        |
/// |     2 | the type                                                  |
/// |     2 | the length of the key                                     |
/// |     4 | the length of the content; the highest bit marks a signal |
///
/// All fields are little-endian. The key and the content follow.
struct MessageRow {
    let name: ActorName
    let content: Bytes
    let isSignal: Bool

    /// The whole row, including the header.
    let bytes: Bytes

    static var headerBytes: Int { 12 }
    private static var signalBit: UInt32 { 1 << 31 }

    /// Creates a view of the row at `position`, reading only its header.
    @inline(__always)
    init(at position: Int, of batch: Bytes) {
        let receiver = batch.littleEndian(UInt32.self, at: position &+ 4)
        let length = batch.littleEndian(UInt32.self, at: position &+ 8)
        let keyEnd = position &+ Self.headerBytes &+ Int(receiver >> 16)
        let end = keyEnd &+ Int(length & ~Self.signalBit)
        self.name = ActorName(
            Int(receiver & 0xFFFF),
            batch.slice(position &+ Self.headerBytes, keyEnd),
            hash: batch.littleEndian(UInt32.self, at: position)
        )
        self.content = batch.slice(keyEnd, end)
        self.isSignal = length & Self.signalBit != 0
        self.bytes = batch.slice(position, end)
    }

    var message: TransientMessage { TransientMessage(to: self.name.id, self.content.array, isSignal: self.isSignal) }

    /// Reserves space for a header and returns its offset.
    ///
    /// The caller appends the key and content next.
    @inline(__always)
    static func begin(in buffer: inout ByteBuffer) -> Int {
        let start = buffer.count
        buffer.append(littleEndian: UInt64(0))
        buffer.append(littleEndian: UInt32(0))
        return start
    }

    /// Fills in the header of the last row.
    @inline(__always)
    static func end(at start: Int, _ type: Int, _ keyCount: Int, isSignal: Bool, in buffer: inout ByteBuffer) {
        let keyEnd = start + Self.headerBytes + keyCount
        let name = ActorName(type, buffer.slice(start + Self.headerBytes, keyEnd))
        let header = unsafe buffer.end - (buffer.count - start)
        unsafe Self.writeHeader(name, contentCount: buffer.count - keyEnd, isSignal: isSignal, at: header)
    }

    @inline(__always)
    static func writeHeader(_ name: ActorName, contentCount: Int, isSignal: Bool, at start: UnsafeMutableRawPointer) {
        let receiver = UInt32(truncatingIfNeeded: name.type | name.key.count << 16)
        let length = UInt32(contentCount) | (isSignal ? Self.signalBit : 0)
        unsafe start.storeBytes(of: name.hash.littleEndian, as: UInt32.self)
        unsafe start.storeBytes(of: receiver.littleEndian, toByteOffset: 4, as: UInt32.self)
        unsafe start.storeBytes(of: length.littleEndian, toByteOffset: 8, as: UInt32.self)
    }
}

extension [UInt8] {
    /// Calls `body` with a view of the bytes, which is valid only during the call.
    @inline(__always)
    func withBytes<Result>(_ body: (Bytes) -> Result) -> Result {
        unsafe self.withUnsafeBufferPointer { buffer in
            guard let start = buffer.baseAddress else { return body(Value(.string, lasting: "").text) }
            return body(unsafe Bytes(start: start, count: buffer.count))
        }
    }
}
