import Engine
import FluentSyntax
import Testing

@Suite struct ActorInvariantTests {
    private static let address = ActorAddress(program: "test.fl", type: "counter", textKey: "a")
    private static let moment = ActorMoment(millisecondsSince1970: 0, seed: 1)

    /// Returns whether an invariant with this condition holds when the actor `a` has the given state.
    private static func holds(_ condition: String, state: Int64?) throws -> Bool {
        let source = SourceFile(
            name: "test.fl",
            text: """
                (define limit 3)
                (define (level key) (or (state-of (actor counter key)) 0))
                (define-distributed-actor counter :placement 'keyed (receive ((go) (stop))))
                (define-invariant bounded (lambda () \(condition)))
                """
        )
        let program = try #require(Frontend.check(source).program)
        var compiler = ProgramCompiler()
        let forms = try compiler.add(program)
        let world = ActorWorld()
        var machine = Machine(program: compiler.finish(), host: ActorWorldHost(world: world))
        for case .expression(let function, _, _) in forms {
            machine.beginForm()
            _ = try machine.call(function)
        }
        let counter = machine.host.definitions[0]
        let bounded = machine.host.invariants[0]
        let actors = try CompiledActors(
            [try machine.actorDefinition(held: counter.held, name: counter.name, at: counter.range)],
            invariants: [try machine.invariant(held: bounded.held, name: bounded.name, at: bounded.range)]
        )
        var looking = ActorMachine(actors)
        return try looking.holds(0, of: "test.fl", at: Self.moment, reading: Accounts()) { address in
            address == Self.address ? state.map { Self.encoded($0) } : nil
        }
    }

    /// A map with a single entry, from `a` to 7.
    private struct Accounts: DataSource {
        func row(at place: DataPlace) -> DataRow? {
            guard place == .entry(map: "accounts", key: ValueCodec.encoding(ofText: "a")) else { return nil }
            return DataRow(value: ActorInvariantTests.encoded(7), version: 1)
        }

        func firstItem(of queue: DataPlace, after number: UInt64) -> DataItem? { nil }
        func mayHold(_ number: UInt64, attempt: UInt16, of queue: DataPlace) -> Bool { false }
    }

    private static func encoded(_ number: Int64) -> [UInt8] {
        var buffer = ByteBuffer()
        // Encoding a number cannot fail.
        try? ValueCodec.encode(Value(number), into: &buffer)
        return buffer.bytes.array
    }

    @Test func `a condition can read actor states and the functions and values of its program`() throws {
        #expect(try Self.holds("(<= (level \"a\") limit)", state: 3))
        #expect(try !Self.holds("(<= (level \"a\") limit)", state: 4))
        #expect(try Self.holds("(nil? (state-of (actor counter \"b\")))", state: 4))
    }

    @Test func `a condition can look up entries of distributed maps but cannot list their keys`() throws {
        #expect(try Self.holds("(= (get (distributed-map \"accounts\") \"a\") 7)", state: nil))
        #expect(try Self.holds("(not (contains? (distributed-map \"accounts\") \"b\"))", state: nil))

        let error = #expect(throws: EvaluationError.self) {
            try Self.holds("(empty? (keys (distributed-map \"accounts\")))", state: nil)
        }

        #expect(error?.code.message.contains("in an invariant") == true, "\(String(describing: error))")
    }

    @Test func `a condition that fails reports the reason`() throws {
        let error = #expect(throws: EvaluationError.self) { try Self.holds("(> (state-of \"a\") 1)", state: 1) }

        #expect(error?.code.message.contains("state-of") == true, "\(String(describing: error))")
    }
}
