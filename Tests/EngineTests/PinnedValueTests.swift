import EngineTestKit
import FluentSyntax
import JobPlan
import Testing

@testable import Engine

/// Checks that the values held by a machine's callers survive garbage collection.
@Suite struct PinnedValueTests {
    /// Limits that collect garbage after every loop iteration and poison the freed memory.
    private static let limits = {
        var limits = MachineLimits()
        limits.isStressed = true
        return limits
    }()

    private static let map = #"(lambda (line) (let ((f (split line ","))) (emit [(nth f 0) (nth f 1)] (nth f 2))))"#
    private static let lines = (0..<50).map { "north,2024-03-01,\($0).50\n" }.joined()

    @Test func `a reduce that fails after a collection reports its key`() throws {
        let program = try JobProgram.make(
            map: Self.map,
            reduce: #"(lambda (key amounts) (emit key (sum (map (fn (amount) (replace amount "." "")) amounts))))"#
        )
        let job = try CompiledJob(program.graph(), limits: Self.limits)

        let error = #expect(throws: EngineError.self) { try StageRun(job).run(over: InMemorySource([Self.lines])) }

        guard case .evaluation(_, let place) = error else {
            Issue.record("\(String(describing: error))")
            return
        }
        #expect(place == RecordPlace(ofKey: #"["north" "2024-03-01"]"#))
    }

    @Test func `a stream's map gets an intact record after the time function has produced garbage`() throws {
        var program = ProgramCompiler()
        let time = try program.add(Self.closure("(lambda (r) (count (for (x (range 30)) (str x (get r :k)))))"))
        let map = try program.add(Self.closure("(lambda (r) (str (get r :k) (get r :v)))"))
        var machine = Machine(program: program.finish(), limits: Self.limits, host: MachineTestHost())
        machine.beginRecord()
        let text = Array(#"{"k":"a key that is long","v":["and","more"]}"#.utf8)

        let written = try unsafe text.withUnsafeBytes { bytes in
            guard let start = unsafe bytes.baseAddress?.assumingMemoryBound(to: UInt8.self) else { return "" }
            let line = unsafe Bytes(start: start, count: bytes.count)
            let record = try JSONReader.read(line, in: &machine.workspace.arena)
            _ = try machine.call(time, record)
            return try machine.call(map, record).text.string
        }

        #expect(written == #"a key that is long["and" "more"]"#)
    }

    @Test func `windows are written under the right keys when the reduce collects garbage`() throws {
        var shape = StreamShape(window: .tumbling(size: 10, offset: 0))
        shape.isGeneral = true
        shape.isStressed = true
        let run = try StreamRun(shape, parallelism: 1)
        let events = (0..<40).map { number in
            StreamEvent(key: "the key number \(number % 3)", value: Int64(number), time: Int64(number / 2))
        }

        try run.read(events)
        try run.end(0)
        try run.deliverAll()

        #expect(run.takeResults() == WindowModel.results(shape, events))
    }

    private struct NoFunction: Error {}

    private static func closure(_ text: String) throws -> Closure {
        let program = try #require(Frontend.check(SourceFile(name: "f.fl", text: "(define f \(text))")).program)
        guard case .define(_, let value) = program.forms[0].kind, case .lambda(let lambda) = value.kind else {
            throw NoFunction()
        }
        return Closure(lambda: lambda, captured: [], globals: [:])
    }
}
