internal import FluentSyntax

/// An actor, or where an answer goes, as programs have it: a plain map that can be stored, compared, printed and sent.
///
/// | map                                               | is                                                |
/// | ------------------------------------------------- | ------------------------------------------------- |
/// | `{:actor "counter" :program "shop.fl"}`           | the one actor of a type                           |
/// | `{:actor "cart" :program "shop.fl" :key "u1"}`    | one of many                                       |
/// | `{:reply 7 :client 3}`                            | where the answer to a client's question goes      |
/// | `{:actor … :program … :key … :reply (get)}`       | the same for a question of an actor: what it asked |
/// | `{:actor … :reply (get) :question 7}`             | the same where the actor may wait for the answer  |
struct ActorReference {
    let target: ActorTarget

    let fields: Fields

    /// The entries of such a map, found in one pass; nil where it lacks one, or is no map.
    struct Fields {
        private(set) var type = Value.nil
        private(set) var program = Value.nil
        private(set) var key: Value?

        /// What the actor asked that gets this answer, or the number of a client's question.
        private(set) var reply = Value.nil
        private(set) var question = Value.nil
        private(set) var client = Value.nil

        @inline(__always)
        init(_ value: Value) {
            for index in 0..<(value.has(.map) ? value.count : 0) where value.pairs[2 * index].isTextKey {
                let (name, field) = (value.pairs[2 * index], value.pairs[2 * index + 1])
                switch name.count {
                case 3 where name.isCalled("key"): self.key = field
                case 5 where name.isCalled("actor"): self.type = field
                case 5 where name.isCalled("reply"): self.reply = field
                case 6 where name.isCalled("client"): self.client = field
                case 7 where name.isCalled("program"): self.program = field
                case 8 where name.isCalled("question"): self.question = field
                default: continue
                }
            }
        }
    }

    /// - Returns: Nil where the value is neither.
    init?(_ value: Value) {
        let fields = Fields(value)
        self.fields = fields
        if fields.type.isText, fields.program.isText {
            var key: [UInt8]?
            if let given = fields.key {
                var buffer = ByteBuffer(capacity: 32)
                guard (try? ValueCodec.encodeKey(given, into: &buffer)) != nil else { return nil }
                key = buffer.bytes.array
            }
            let (program, type) = (fields.program.text.string, fields.type.text.string)
            self.target = .actor(ActorAddress(program: program, type: type, key: key))
        } else if let question = ActorQuestion(fields) {
            self.target = .client(question)
        } else {
            return nil
        }
    }

    /// Whether it is where the answer to an actor goes.
    var isOfAsker: Bool { self.fields.type.isText && !self.fields.reply.has(.nil) }

    /// The map for an actor; with `request` that for the place of an answer.
    ///
    /// - Returns: Nil where the arena is full.
    @inline(__always)
    static func value(
        _ type: Value,
        of program: Value,
        key: Value?,
        askingFor request: Value? = nil,
        question: Int64? = nil,
        in arena: inout Arena
    ) -> Value? {
        let count = 2 + (key == nil ? 0 : 1) + (request == nil ? 0 : 1) + (question == nil ? 0 : 1)
        guard let pairs = arena.makeElements(2 * count) else { return nil }
        var index = 0
        func add(_ name: StaticString, _ value: Value) {
            pairs[index] = Value(.keyword, lasting: name)
            pairs[index + 1] = value
            index += 2
        }
        add("actor", type)
        add("program", program)
        if let key { add("key", key) }
        if let request { add("reply", request) }
        if let question { add("question", Value(question)) }
        return Value(.map, of: pairs)
    }
}

extension ActorAddress {
    /// As programs have it; nil where the arena is full.
    package func value(in arena: inout Arena) -> Value? { self.value(askingFor: nil, question: nil, in: &arena) }

    func value(askingFor request: Value?, question: Int64?, in arena: inout Arena) -> Value? {
        guard let type = arena.makeText(.string, utf8: self.type),
            let program = arena.makeText(.string, utf8: self.program)
        else { return nil }
        let key = self.key.flatMap { try? ValueCodec.decode($0, in: &arena) }
        guard (key == nil) == (self.key == nil) else { return nil }
        return ActorReference.value(type, of: program, key: key, askingFor: request, question: question, in: &arena)
    }
}

extension ActorQuestion {
    /// Nil where the value is something else.
    package init?(_ value: Value) { self.init(ActorReference.Fields(value)) }

    @inline(__always)
    init?(_ fields: ActorReference.Fields) {
        guard fields.reply.has(.integer), fields.client.has(.integer), !(fields.type.isText && fields.program.isText)
        else {
            return nil
        }
        self.init(client: fields.client.integer, number: fields.reply.integer)
    }

    /// As programs have it; nil where the arena is full.
    package func value(in arena: inout Arena) -> Value? {
        guard let pairs = arena.makeElements(4) else { return nil }
        pairs[0] = Value(.keyword, lasting: "reply")
        pairs[1] = Value(self.number)
        pairs[2] = Value(.keyword, lasting: "client")
        pairs[3] = Value(self.client)
        return Value(.map, of: pairs)
    }
}

extension Value {
    /// Of a text.
    @inline(__always)
    func isCalled(_ name: StaticString) -> Bool { Bytes.areEqual(self.text, Value(.keyword, lasting: name).text) }
}
