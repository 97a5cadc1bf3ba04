internal import FluentSyntax

/// Turns what a program sends to its own actors that aren't durable into rows of letters, without an allocation.
///
/// It knows the usual cases only. For all others it answers nil or false, and ``ActorMessage`` says what is to be said.
package struct LetterWriter: ~Copyable {
    /// Has the texts of ``programName`` and ``types``.
    private var texts: Arena
    let programName: Value
    let types: [(name: Value, placement: ActorPlacement, isDurable: Bool)]

    /// A batch.
    var rows = ByteBuffer()

    package init(_ types: [ActorType], program: String) {
        var texts = Arena(limitBytes: .max, firstBytes: 256)
        self.programName = texts.makeText(.string, utf8: program) ?? .nil
        self.types = types.map { (texts.makeText(.string, utf8: $0.name) ?? .nil, $0.placement, $0.isDurable) }
        self.texts = texts
    }

    // MARK: Actors as values, which point at this writer's texts

    @inline(__always)
    private func type(called name: Value) -> Int? {
        guard name.isText else { return nil }
        return self.types.firstIndex { Bytes.areEqual($0.name.text, name.text) }
    }

    @inline(__always)
    func reference(_ type: Int, _ key: Value, in arena: inout Arena) -> Value? {
        ActorReference.value(self.types[type].name, of: self.programName, key: key.has(.nil) ? nil : key, in: &arena)
    }

    /// `(actor TYPE KEY)`; nil where the key isn't in its canonical form for sure, or something is wrong.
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

    /// The type of an actor that this program has in memory.
    @inline(__always)
    func transientType(of target: ActorReference.Fields) -> Int? {
        guard target.program.isText, Bytes.areEqual(target.program.text, self.programName.text),
            let type = self.type(called: target.type), !self.types[type].isDurable
        else { return nil }
        return type
    }

    // MARK: Rows

    /// - Returns: False, and nothing is written, where key or content can't be encoded, or are too large.
    @inline(__always)
    mutating func append(_ content: Value, to type: Int, _ key: Value?) -> Bool {
        let start = LetterRow.begin(in: &self.rows)
        do throws(ValueWalkError) {
            if let key { try ValueCodec.encodeKey(key, into: &self.rows) }
            let keyEnd = self.rows.count
            let keyCount = keyEnd - start - LetterRow.headerBytes
            try ValueCodec.encodeNamingFunctions(content, into: &self.rows)
            guard keyCount <= DataLimits.keyBytes, self.rows.count - keyEnd <= ActorLimits.valueBytes else {
                throw .tooLarge
            }
            LetterRow.end(at: start, type, keyCount, isSignal: false, in: &self.rows)
            return true
        } catch {
            self.rows.truncate(to: start)
            return false
        }
    }

    /// The letter of somebody who is no actor; with `asker`, the value of an ``ActorQuestion``, it is a question.
    ///
    /// - Returns: Its row, which is valid until the next call, and its lane among so many.
    package mutating func row(
        of message: Value,
        to target: Value,
        asker: Value?,
        laneCount: Int,
        in arena: inout Arena
    ) -> (bytes: Bytes, lane: Int)? {
        let fields = ActorReference.Fields(target)
        guard fields.reply.has(.nil), let type = self.transientType(of: fields) else { return nil }
        let content =
            asker == nil
            ? ActorMessage.content(message, forActor: fields, in: &arena)
            : ActorMessage.content(asking: message, in: &arena) { _, _ in asker }
        self.rows.removeAll()
        guard let content, self.append(content, to: type, fields.key) else { return nil }
        return (self.rows.bytes, LetterRow(at: 0, of: self.rows.bytes).name.lane(of: laneCount))
    }
}
