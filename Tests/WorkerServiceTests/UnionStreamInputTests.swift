import ConnectorKit
import CoreTypes
import Engine
import EngineTestKit
import FluentSyntax
import JobPlan
import Testing

@testable import WorkerService

/// Tests of a file and a topic that are read as one source.
@Suite struct UnionStreamInputTests {
    @Test func `messages and lines are read roughly in time order, and each advances its own split`()
        throws
    {
        let world = try UnionWorld(
            lines: [10, 20, 30, 40].map { "{\"ts\":\($0)}\n" },
            messages: [[(0, 5)], [(1, 15)], [(0, 35)], [(1, 45)]]
        )

        try world.readAll()

        // A split without a known time lags furthest behind, followed by the split at time 5.
        let order = [
            "messages 5", "messages 15", "messages 35", "line 10", "line 20", "messages 45", "line 30", "line 40",
        ]
        #expect(world.order == order)
        #expect(world.progress == ["file:text-0@0 40 true", "live:topic/0 35 false", "live:topic/1 45 false"])
    }

    @Test func `consecutive polls of one input are limited while another input has data`() throws {
        let world = try UnionWorld(
            lines: ["{\"ts\":1000000}\n"],
            // The second split stays silent, so that the messages always lag behind.
            messages: (0..<40).map { [(0, Int64($0))] }
        )

        try world.readAll()

        #expect(world.order.firstIndex(of: "line 1000000") == 16)
        #expect(world.order.count == 41)
    }

    @Test func `a source receives the positions of its own splits, under its own names`() throws {
        let world = try UnionWorld(lines: ["{\"ts\":1}\n"], messages: [[(0, 5)], [(1, 25)]])
        try world.readAll()

        world.publish()

        #expect(world.published == ["topic/0 1", "topic/1 2"])
    }

    @Test func `in the middle of a block, split positions reflect the last processed record`() throws {
        let lines = (0..<100).map { "{\"ts\":\($0)}\n" }
        let messages = (0..<100).map { (split: $0 % 2, time: Int64(1_000 + $0)) }
        let world = try UnionWorld(lines: lines, messages: [messages], blockBytes: 1 << 20)

        let paused = try world.readOneStep()
        let positions = world.positions

        // The messages are read first, because their splits have no known time yet.
        #expect(paused == 64)
        #expect(positions == [0, 63, 64])
        try world.readAll()
        #expect(world.positions == [Int64(lines.joined().utf8.count), 99, 100])
    }

    @Test func `resuming a file from the middle of a block yields each line once`() throws {
        let lines = (0..<100).map { "{\"ts\":\($0)}\n" }
        let world = try UnionWorld(lines: lines, messages: [], blockBytes: 1 << 20)
        let count = try world.readOneStep()

        let again = try UnionWorld(lines: lines, messages: [], blockBytes: 1 << 20, linesFrom: world.positions[0])
        try again.readAll()

        #expect(count == 64)
        #expect(again.recordCount == lines.count - count)
    }
}

/// A union of one file, named `file`, and two message splits, named `live`.
private final class UnionWorld {
    private let stage: MapSourceStage
    private let input: UnionStreamInput
    private let reader: ScriptedReader
    private(set) var order: [String] = []

    /// Creates the union.
    ///
    /// If `blockBytes` is 1, every block holds one line.
    init(
        lines: [String],
        messages: [[(split: Int, time: Int64)]],
        blockBytes: Int = 1,
        linesFrom position: Int64 = 0
    ) throws {
        let text = lines.joined()
        let source = InMemorySource([text], blockBytes: blockBytes)
        self.reader = ScriptedReader(messages)
        self.stage = MapSourceStage(try Self.makeStream().makeMapStage())
        let files = FileStreamInput(
            source: source,
            framing: .lines(lengthLimit: 1_000),
            block: SourceBlock(capacity: max(64, text.utf8.count))
        )
        self.input = UnionStreamInput([files, MessageStreamInput(reader: self.reader)])
        let sources = StreamSources([
            .init(name: "file", source: source), .init(name: "live", source: ScriptedSource()),
        ])
        let found = try sources.findSplits(framing: { _ in .lines(lengthLimit: 1_000) }, known: [:])
        let assigned = found.enumerated().map { index, split in
            AssignedSplit(
                split,
                position: index == 0 ? max(position, split.position) : split.position,
                latest: WatermarkTracker.none
            )
        }
        try self.input.add(assigned, to: self.stage)
    }

    /// Starts reading a block, and returns the number of records that were read from it.
    func readOneStep() throws -> Int {
        guard case .block = try self.input.poll(self.stage) else { return 0 }
        _ = try self.stage.step()
        return self.recordCount
    }

    var recordCount: Int { self.stage.metrics.records }

    var positions: [Int64] { self.input.progress(self.stage).map(\.position) }

    /// Reads all remaining input.
    func readAll() throws {
        if self.recordCount > 0 {
            while try self.stage.step() {}
            self.input.endBlock(self.stage)
        }
        while true {
            let polls = self.reader.polled
            switch try self.input.poll(self.stage) {
            case .block:
                while try self.stage.step() {}
                self.input.endBlock(self.stage)
                let isMessage = self.reader.polled > polls
                let times = self.input.progress(self.stage).map(\.latest)
                let time = isMessage ? self.reader.lastTime : times[0]
                self.order.append("\(isMessage ? "messages" : "line") \(time)")
            case .progressed, .fetching: continue
            case .nothing, .finished: return
            }
        }
    }

    var progress: [String] {
        self.input.progress(self.stage).map { "\($0.name) \($0.latest) \($0.isFinished)" }
    }

    var published: [String] { self.reader.published }

    func publish() { self.input.publish(self.input.progress(self.stage)) }

    private static func makeStream() throws -> CompiledStream {
        let text = """
            (define stream-map (lambda (record) (emit 1 1)))
            (define stream-time (lambda (record) (get record :ts)))
            (define stream-values (lambda (key values) (emit key (count values))))
            """
        var closures: [String: Closure] = [:]
        for form in try #require(Frontend.check(SourceFile(name: "stream.fl", text: text)).program).forms {
            guard case .define(let name, let value) = form.kind, case .lambda(let lambda) = value.kind else { continue }
            closures[name] = Closure(lambda: lambda, captured: [], globals: [:])
        }
        let range = SourceRange(start: 0, end: 0)
        var settings = StreamDefinition.Settings()
        settings.time = closures["stream-time"]
        let definition = StreamDefinition(
            name: "stream",
            kind: .streamingJob,
            endpoints: (ConnectorCall(name: "union", arguments: [], options: [], range: range), nil),
            map: (try #require(closures["stream-map"]), 1),
            reduce: .general(try #require(closures["stream-values"])),
            window: .tumbling(size: 1_000, offset: 0),
            grouping: "",
            settings: settings,
            range: range
        )
        return try CompiledStream(
            StreamPlan(definition, options: PlanOptions(parallelism: 1)),
            parallelism: 1,
            memoryBytes: 64 << 20,
            outOfOrdernessBound: 0,
            limits: MachineLimits()
        )
    }
}

/// A source with two splits of a topic.
private struct ScriptedSource: StreamSource {
    var summary: String { "a topic" }

    func discoverSplits() throws(ConnectorError) -> [StreamSplit] {
        (0..<2).map { StreamSplit(name: "topic/\($0)", position: 0) }
    }

    func makeStreamReader(wake: @escaping @Sendable () -> Void) throws(ConnectorError) -> any StreamReader {
        throw .injected("cannot read the topic")
    }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] { [] }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        throw .injected("cannot read the topic")
    }
}

/// A reader that returns scripted messages, one group per poll.
@safe
private final class ScriptedReader: StreamReader {
    private var script: [[(split: Int, time: Int64)]]
    private var position: Int64 = 0
    private let memory: UnsafeMutableRawPointer

    /// The number of polls that returned messages.
    private(set) var polled = 0
    private(set) var lastTime: Int64 = 0
    private(set) var published: [String] = []

    init(_ script: [[(split: Int, time: Int64)]]) {
        self.script = script
        unsafe self.memory = .allocate(byteCount: 64 + SourceBlock.padding, alignment: 16)
    }

    deinit { unsafe self.memory.deallocate() }

    func add(_ splits: [StreamSplit]) throws(ConnectorError) {}
    func setPaused(_ split: Int, _ isPaused: Bool) throws(ConnectorError) {}

    func poll(into block: MessageBlock) throws(ConnectorError) {
        guard !self.script.isEmpty else { return }
        self.polled += 1
        for message in self.script.removeFirst() {
            let text = Array("{\"ts\":\(message.time)}".utf8)
            unsafe UnsafeMutableRawBufferPointer(start: self.memory, count: text.count).copyBytes(from: text)
            self.lastTime = message.time
            unsafe block.append(
                StreamMessage(
                    value: UnsafeRawBufferPointer(start: self.memory, count: text.count),
                    key: nil,
                    timestamp: nil,
                    position: self.position,
                    split: message.split
                )
            )
            self.position += 1
        }
    }

    func endPosition(of split: Int) -> Int64? { nil }
    func advance(of split: Int) -> SplitAdvance { .caughtUp }

    func publish(_ positions: [StreamSplit]) { self.published = positions.map { "\($0.name) \($0.position)" } }

    func close() {}
}
