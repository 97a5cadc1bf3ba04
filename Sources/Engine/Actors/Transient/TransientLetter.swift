/// An actor that isn't durable, among those of its program.
package struct TransientID: Hashable, Sendable {
    /// Its place in ``CompiledActors/types``: the same on all nodes, as definitions are only added.
    package let type: Int

    /// As ``ActorAddress/key``; empty where a type has one actor.
    package let key: [UInt8]

    /// That of its ``ActorName``: the hashing of the standard library takes a key byte by byte.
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

    /// The name is valid inside `body`.
    @inline(__always)
    func withName<Result>(_ body: (ActorName) -> Result) -> Result {
        self.key.withBytes { body(ActorName(self.type, $0, hash: self.nameHash)) }
    }

    /// Nil for an actor that is durable, or of another program.
    package init?(_ address: ActorAddress, of program: String, _ types: [ActorType]) {
        guard let type = types.firstIndex(where: { !$0.isDurable && $0.name == address.type }),
            address.program == program, (address.key?.count ?? 0) <= DataLimits.keyBytes
        else { return nil }
        self.init(type: type, key: address.key ?? [])
    }

    package func address(of program: String, _ types: [ActorType]) -> ActorAddress {
        ActorAddress(program: program, type: types[self.type].name, key: self.key.isEmpty ? nil : self.key)
    }

    /// The lane that runs it, on a node that has so many.
    package func lane(of count: Int) -> Int { self.withName { $0.lane(of: count) } }
}

/// The same with a key that somebody else keeps: what is looked up for each message.
struct ActorName {
    let type: Int
    let key: Bytes

    /// The same on every node: it decides about node and lane.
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
    func lane(of count: Int) -> Int { (Int(self.hash & 0xFFFF) &* count) >> 16 }
}

/// What is on its way to an actor that isn't durable.
package struct TransientLetter: Hashable, Sendable {
    package let receiver: TransientID

    /// That of an ``ActorMessage``, or of a signal.
    package let content: [UInt8]

    /// Whether it is for whoever runs the actor, and not for its clauses.
    package let isSignal: Bool

    package init(to receiver: TransientID, _ content: [UInt8], isSignal: Bool = false) {
        (self.receiver, self.content, self.isSignal) = (receiver, content, isSignal)
    }

    package var byteCount: Int { LetterRow.headerBytes + self.receiver.key.count + self.content.count }

    /// As lanes and nodes exchange it: a batch is some of these, one after the other.
    package var row: [UInt8] {
        var buffer = ByteBuffer(capacity: self.byteCount)
        self.append(to: &buffer)
        return buffer.bytes.array
    }

    func append(to buffer: inout ByteBuffer) {
        let start = LetterRow.begin(in: &buffer)
        self.receiver.key.withBytes { buffer.append($0) }
        self.content.withBytes { buffer.append($0) }
        LetterRow.end(at: start, self.receiver.type, self.receiver.key.count, isSignal: self.isSignal, in: &buffer)
    }

    /// Sorts a batch that another node has sent into one for each lane.
    ///
    /// - Returns: Nil where it isn't letters for these types.
    package static func divide(_ batch: [UInt8], for types: [ActorType], laneCount: Int) -> [[UInt8]]? {
        batch.withBytes { bytes in
            var lanes = Array(repeating: [UInt8](), count: laneCount)
            var position = 0
            while position < bytes.count {
                guard bytes.count - position >= LetterRow.headerBytes else { return nil }
                let row = LetterRow(at: position, of: bytes)
                guard row.bytes.count <= bytes.count - position, row.name.key.count <= DataLimits.keyBytes,
                    row.name.type < types.count, !types[row.name.type].isDurable,
                    ActorName(row.name.type, row.name.key).hash == row.name.hash
                else { return nil }
                unsafe lanes[row.name.lane(of: laneCount)].append(contentsOf: row.bytes.buffer)
                position += row.bytes.count
            }
            return lanes
        }
    }
}

/// A letter inside a batch.
///
/// | bytes | hold                                                      |
/// | ----: | --------------------------------------------------------- |
/// |     4 | ``ActorName/hash``                                        |
/// |     2 | the type                                                  |
/// |     2 | the length of the key                                     |
/// |     4 | the length of the content; the highest bit marks a signal |
///
/// All are little endian. Key and content follow.
struct LetterRow {
    let name: ActorName
    let content: Bytes
    let isSignal: Bool

    /// All of it.
    let bytes: Bytes

    static var headerBytes: Int { 12 }
    private static var signalBit: UInt32 { 1 << 31 }

    /// Reads the header only.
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

    var letter: TransientLetter { TransientLetter(to: self.name.id, self.content.array, isSignal: self.isSignal) }

    /// Leaves room for a header; key and content are appended next.
    @inline(__always)
    static func begin(in buffer: inout ByteBuffer) -> Int {
        let start = buffer.count
        buffer.append(littleEndian: UInt64(0))
        buffer.append(littleEndian: UInt32(0))
        return start
    }

    /// Fills the header of the last row in.
    @inline(__always)
    static func end(at start: Int, _ type: Int, _ keyCount: Int, isSignal: Bool, in buffer: inout ByteBuffer) {
        let keyEnd = start + Self.headerBytes + keyCount
        let hash = ActorName(type, buffer.slice(start + Self.headerBytes, keyEnd)).hash
        buffer.replace(at: start, littleEndian: hash)
        buffer.replace(at: start + 4, littleEndian: UInt32(type) | UInt32(keyCount) << 16)
        buffer.replace(at: start + 8, littleEndian: UInt32(buffer.count - keyEnd) | (isSignal ? Self.signalBit : 0))
    }
}

extension [UInt8] {
    /// The view is valid inside `body`.
    @inline(__always)
    func withBytes<Result>(_ body: (Bytes) -> Result) -> Result {
        unsafe self.withUnsafeBufferPointer { buffer in
            guard let start = buffer.baseAddress else { return body(Value(.string, lasting: "").text) }
            return body(unsafe Bytes(start: start, count: buffer.count))
        }
    }
}
