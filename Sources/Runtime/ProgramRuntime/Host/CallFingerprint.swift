internal import DataCore
internal import Engine
internal import FluentSyntax
internal import WireFormat

/// The hashes by which a run recognises a call that an earlier run has recorded.
struct CallFingerprint {
    enum Kind: UInt8 {
        /// A call that would take effect again, such as a message.
        case effect
        case inTransaction
        case read

        /// A call that sets one entry to a given value.
        case assignment

        /// A call to a transient actor, whose effect is lost with that actor.
        case transient

        /// A use of a lock, which an edited program must hold again for its new calls.
        case lock

        init(_ builtin: Builtin) {
            self =
                switch builtin {
                case .putEntry, .removeEntry, .addMember: .assignment
                case .withLock: .lock
                case .await: .effect
                case .httpGet: .read
                default: builtin.effects.contains(.writes) ? .effect : .read
                }
        }
    }

    /// What identifies a call wherever it is in the program.
    struct Content {
        /// The hash of the builtin and its arguments.
        let hash: UInt32

        /// The hash of the entry that the call uses, or else of its map or the call, or 0 for the time and UUIDs.
        let subject: UInt32
        let kind: Kind
    }

    /// The hash of the call's position and serialisable arguments.
    let position: UInt32

    /// The content, which the records of 0.6.0 lack.
    var content: Content?

    /// The hash of the map that the call uses, which is not recorded.
    var space: UInt32 = 0

    /// The fingerprint that marks the end of a transaction.
    static let end = CallFingerprint(position: 0, content: Content(hash: 0, subject: 0, kind: .effect))

    /// Returns whether this recorded call is the given one.
    func matches(_ call: CallFingerprint) -> Bool {
        self.content.map { $0.hash == call.content?.hash } ?? (self.position == call.position)
    }
}

extension CallFingerprint {
    /// Computes the FNV-1a hashes of a call; `data` is the map, queue or lock that it uses.
    init(_ builtin: Builtin, _ arguments: [Value], on data: DataReference?, as kind: Kind, at range: SourceRange) {
        let mix = { (hash: UInt32, byte: UInt8) -> UInt32 in (hash ^ UInt32(byte)) &* 16_777_619 }
        var buffer = ByteBuffer(capacity: 128)
        var keyEnd: Int = 0
        for (index, argument) in arguments.enumerated() {
            try? ValueCodec.encode(argument, into: &buffer)
            if index == 1, kind == .assignment || builtin == .get { keyEnd = buffer.count }
        }
        let (bytes, basis): ([UInt8], UInt32) = (buffer.bytes.array, 2_166_136_261)
        let space: UInt32? = data.map { $0.name.utf8.reduce($0.form.rawValue.utf8.reduce(basis, mix), mix) }
        self.position = bytes.reduce((basis ^ UInt32(truncatingIfNeeded: range.start)) &* 16_777_619, mix)
        self.space = space ?? 0
        let hash: UInt32 = bytes.reduce(builtin.name.utf8.reduce(space ?? basis, mix), mix)
        let subject: UInt32 = space.map { bytes.prefix(keyEnd).reduce($0, mix) } ?? hash
        self.content = Content(hash: hash, subject: builtin == .now || builtin == .uuid ? 0 : subject, kind: kind)
    }
}

extension CallFingerprint.Content {
    func write(to writer: inout MessageWriter) {
        writer.write(self.hash)
        writer.write(self.subject)
        writer.write(self.kind.rawValue)
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        (self.hash, self.subject) = (try reader.read(), try reader.read())
        self.kind = CallFingerprint.Kind(rawValue: try reader.read()) ?? .effect
    }
}
