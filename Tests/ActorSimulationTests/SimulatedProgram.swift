import ActorsCore
import DataCore
import Engine
import FluentSyntax

/// The actors and invariants compiled from a program's source.
struct SimulatedProgram {
    struct Refusal: Error {
        let reason: String
    }

    let actors: CompiledActors

    init(_ text: String) throws {
        let source = SourceFile(name: "test.fl", text: text)
        let checked = Frontend.check(source)
        guard let program = checked.program else {
            throw Refusal(reason: DiagnosticRenderer(source: source).text(checked.diagnostics))
        }
        var compiler = ProgramCompiler()
        let forms = try compiler.add(program)
        var machine = Machine(program: compiler.finish(), host: DefinitionHost())
        for case .expression(let function, _, _) in forms {
            machine.beginForm()
            _ = try machine.call(function)
        }
        var definitions: [ActorDefinition] = []
        var invariants: [ActorInvariant] = []
        for found in machine.host.found {
            if found.isInvariant {
                invariants.append(try machine.invariant(held: found.held, name: found.name, at: found.range))
            } else {
                definitions.append(try machine.actorDefinition(held: found.held, name: found.name, at: found.range))
            }
        }
        self.actors = try CompiledActors(definitions, invariants: invariants)
    }

    /// Returns a transaction that sends `message`, the source text of a list, to an actor.
    static func sending(_ message: String, to type: String, _ key: Int64) throws -> DataTransaction {
        let place = try self.encoded("\(key)")
        guard let mailbox = ActorAddress(program: "test.fl", type: type, key: place).dataKey else {
            throw Refusal(reason: "\(type) is not a valid type name")
        }
        let item = MailboxMessage.message(try self.encoded("'\(message)"))
        return DataTransaction(operations: [.append(mailbox, item.encoded, milliseconds: 0)])
    }

    static func integer(_ encoding: [UInt8]) -> Int64 {
        var arena = Arena(limitBytes: 1 << 20)
        return (try? ValueCodec.decode(encoding, in: &arena))?.integer ?? 0
    }

    /// Evaluates an expression and returns its encoded value.
    static func encoded(_ text: String) throws -> [UInt8] {
        guard let program = Frontend.check(SourceFile(name: "value.fl", text: text)).program else {
            throw Refusal(reason: "\(text) is not an expression")
        }
        var compiler = ProgramCompiler()
        guard case .expression(let function, _, _)? = try compiler.add(program).first else {
            throw Refusal(reason: "\(text) has no value")
        }
        var machine = Machine(program: compiler.finish(), host: DefinitionHost())
        machine.beginForm()
        var buffer = ByteBuffer()
        try ValueCodec.encode(try machine.call(function), into: &buffer)
        return buffer.bytes.array
    }
}

/// A host that records the definitions of a program.
private struct DefinitionHost: MachineHost {
    struct Found {
        let name: String
        let held: Int
        let range: SourceRange
        let isInvariant: Bool
    }

    var found: [Found] = []

    mutating func emit(key: Value, value: Value) throws(EvaluationError) {}

    mutating func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        guard builtin == .distributedActor || builtin == .invariant else {
            throw EvaluationError(.host(message: "\(builtin.name) is not available in this test"), at: range)
        }
        let name = unsafe arguments[0].text.string
        let held = Int(unsafe arguments[2].integer)
        self.found.append(Found(name: name, held: held, range: range, isInvariant: builtin == .invariant))
        return .nil
    }
}
