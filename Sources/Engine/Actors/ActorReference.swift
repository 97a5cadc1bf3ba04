internal import FluentSyntax

/// An actor or a reply address, represented in programs as a plain map that can be stored, compared, printed and sent.
///
/// | map                                               | meaning                                                 |
/// | ------------------------------------------------- | ------------------------------------------------------- |
/// | `{:actor "counter" :program "shop.fl"}`           | the only actor of a type                                |
/// | `{:actor "cart" :program "shop.fl" :key "u1"}`    | one of many actors of a type                            |
/// | `{:reply 7 :client 3}`                            | the reply address of a client's request                 |
/// | `{:actor … :program … :key … :reply (get)}`       | the reply address of an actor, with its request         |
/// | `{:actor … :reply (get) :question 7}`            | the same, for an actor that can wait for the reply      |
struct ActorReference {
    let target: ActorTarget

    let fields: Fields

    /// The entries of a reference map, extracted in one pass.
    ///
    /// An entry is nil if it is missing or the value is not a map.
    struct Fields {
        private(set) var type = Value.nil
        private(set) var program = Value.nil
        private(set) var key: Value?

        /// The original request in an actor's reply address, or the request number in a client's reply address.
        private(set) var reply = Value.nil
        private(set) var request = Value.nil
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
                case 8 where name.isCalled("question"): self.request = field
                default: continue
                }
            }
        }
    }

    /// Creates a reference, or returns nil if the value is neither an actor nor a reply address.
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
        } else if let request = ActorRequest(fields) {
            self.target = .client(request)
        } else {
            return nil
        }
    }

    /// Whether this is the reply address of an actor.
    var isReplyAddress: Bool { self.fields.type.isText && !self.fields.reply.has(.nil) }

    /// Returns the map for an actor, or for its reply address if `request` is given.
    ///
    /// Returns nil if the arena is full.
    @inline(__always)
    static func value(
        _ type: Value,
        of program: Value,
        key: Value?,
        askingFor message: Value? = nil,
        request: Int64? = nil,
        in arena: inout Arena
    ) -> Value? {
        let count = 2 + (key == nil ? 0 : 1) + (message == nil ? 0 : 1) + (request == nil ? 0 : 1)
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
        if let message { add("reply", message) }
        if let request { add("question", Value(request)) }
        return Value(.map, of: pairs)
    }
}

extension ActorAddress {
    /// Returns the address as a program value, or nil if the arena is full.
    package func value(in arena: inout Arena) -> Value? { self.value(askingFor: nil, request: nil, in: &arena) }

    func value(askingFor message: Value?, request: Int64?, in arena: inout Arena) -> Value? {
        guard let type = arena.makeText(.string, utf8: self.type),
            let program = arena.makeText(.string, utf8: self.program)
        else { return nil }
        let key = self.key.flatMap { try? ValueCodec.decode($0, in: &arena) }
        guard (key == nil) == (self.key == nil) else { return nil }
        return ActorReference.value(type, of: program, key: key, askingFor: message, request: request, in: &arena)
    }
}

extension ActorRequest {
    /// Parses a client's reply address, or returns nil if the value is something else.
    package init?(_ value: Value) { self.init(ActorReference.Fields(value)) }

    @inline(__always)
    init?(_ fields: ActorReference.Fields) {
        guard fields.reply.has(.integer), fields.client.has(.integer), !(fields.type.isText && fields.program.isText)
        else {
            return nil
        }
        self.init(client: fields.client.integer, number: fields.reply.integer)
    }

    /// Returns the reply address as a program value, or nil if the arena is full.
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
    /// Returns whether this value, which must be a string, symbol or keyword, equals `name`.
    @inline(__always)
    func isCalled(_ name: StaticString) -> Bool { self.text.matches(Value(.keyword, lasting: name).text) }
}
