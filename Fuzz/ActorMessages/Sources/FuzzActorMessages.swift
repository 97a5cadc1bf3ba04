import ActorsCore
import Engine
import FluentSyntax

/// Passes the fuzzer's input to the decoders of actor frames, messages and surveys.
///
/// No input may cause a trap. The input is also split into messages with valid headers, which random input would never
/// produce.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzActorMessages(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    _ = TransientSurvey(replies: [input])
    _ = TransientSurvey.Request(input)
    if let (_, _, frame) = ActorFrame.read(input) {
        var links = ActorLinks(seed: 1)
        _ = links.step(.peers([2]))
        _ = links.step(.received(frame, from: 2, hasCapacity: true))
    }
    let limits = MachineLimits(steps: 10_000, memoryBytes: 1 << 20)
    var shard = TransientActors(actors, ActorShard.Setting(program: "fuzz.fl", limits: limits), seed: 1) { false }
    let batches = ([input] + messages(in: input).map(\.row)).flatMap {
        TransientMessage.divide($0, for: actors.types, shardCount: 1) ?? []
    }
    for now in [0, 100, 1_000, 100_000] as [Int64] {
        _ = shard.step([], now == 0 ? batches : [], at: TransientActors.Moment(now: now, version: 1, ClauseContext()))
    }
    return 0
}

/// Splits the input into messages.
///
/// Each message consists of a byte that holds the type, key and signal flag, a length byte, and the content.
private func messages(in input: [UInt8]) -> [TransientMessage] {
    var messages: [TransientMessage] = []
    var rest = input[...]
    while let head = rest.popFirst(), let length = rest.popFirst() {
        let receiver = TransientID(type: Int(head & 1), key: [6, head >> 2])
        messages.append(TransientMessage(to: receiver, Array(rest.prefix(Int(length))), isSignal: head & 2 != 0))
        rest = rest.dropFirst(Int(length))
    }
    return messages
}

private let source = """
    (define-distributed-actor echo :placement 'keyed :durable false
      (receive
        ((ask other message) (become (await (? other message))))
        ((follow other) (watch other))
        ((tell other message) (! other message))
        (message (become message) (await (? (actor echo "a") message)))))
    (define-distributed-actor worker (receive (_ (stop))))
    """

private let actors: CompiledActors = {
    do {
        guard let program = Frontend.check(SourceFile(name: "fuzz.fl", text: source)).program else {
            preconditionFailure("the program must be valid")
        }
        var compiler = ProgramCompiler()
        let forms = try compiler.add(program)
        var machine = Machine(program: compiler.finish(), host: DefinitionHost())
        for case .expression(let function, _, _) in forms { _ = try machine.call(function) }
        let definitions = try machine.host.found.map {
            try machine.actorDefinition(held: $0.held, name: $0.name, at: SourceRange(start: 0, end: 0))
        }
        return try CompiledActors(definitions)
    } catch {
        preconditionFailure("the program failed: \(error)")
    }
}()

/// A host that records the actors that a program defines.
private struct DefinitionHost: MachineHost {
    var found: [(name: String, held: Int)] = []

    mutating func emit(key: Value, value: Value) throws(EvaluationError) {}

    mutating func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        unsafe self.found.append((arguments[0].text.string, Int(arguments[2].integer)))
        return .nil
    }
}
