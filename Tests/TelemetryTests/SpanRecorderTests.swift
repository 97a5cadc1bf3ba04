import CoreTypes
import Environment
import Synchronization
import Telemetry
import Testing
import Tracing

@Suite struct SpanRecorderTests {
    /// An entropy source that returns consecutive numbers, starting at 1.
    private final class Numbers: Entropy {
        private let last = Atomic<UInt64>(0)
        func next() -> UInt64 { self.last.add(1, ordering: .relaxed).newValue }
    }

    private final class Taken: Sendable {
        let spans = Mutex<[RecordedSpan]>([])
        var ended: [RecordedSpan] { self.spans.withLock { $0.filter { $0.endedAt != nil } } }
    }

    private let taken = Taken()
    private let recorder: SpanRecorder

    init() {
        let taken = self.taken
        self.recorder = SpanRecorder(place: "node 1", entropy: Numbers()) { span in
            taken.spans.withLock { $0.append(span) }
        }
    }

    @Test func `a child span belongs to its parent's trace, wherever that trace started`() throws {
        let client = try #require(
            TraceContext(traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00")
        )
        let whole = self.recorder.begin("run", under: client)
        whole.begin("map 0", ["weir.worker": .number(3)]).end(failure: "it was killed")
        whole.end()

        let (part, run) = (self.taken.ended[0], self.taken.ended[1])
        #expect(run.parent == client.span)
        #expect(part.parent == run.context.span)
        #expect([part, run].allSatisfy { $0.context.trace == client.trace && !$0.context.isSampled })
        #expect(part.attributes == ["weir.worker": .number(3)])
        #expect(part.failure == "it was killed")
    }

    @Test func `a span ends once`() {
        let span = self.recorder.begin("run")
        span.end()
        span.end(failure: "too late")

        #expect(self.taken.ended.map(\.failure) == [nil])
    }

    @Test func `spans from swift-distributed-tracing get the right parent`() throws {
        struct Failure: Error {}
        let whole = self.recorder.begin("run")
        try? self.recorder.withSpan("read", context: whole.context) { span in
            span.updateAttributes { $0["rows"] = 7 }
            span.addEvent("half")
            throw Failure()
        }

        let (half, read) = (self.taken.ended[0], self.taken.ended[1])
        #expect(read.parent == whole.traceContext.span)
        #expect(read.attributes == ["rows": .number(7)])
        #expect(read.failure?.contains("Failure") == true)
        #expect(half.parent == read.context.span && half.startedAt == half.endedAt)
    }

    @Test func `the open spans of another process end when that process is lost`() {
        let (first, second) = (self.recorder.begin("read 0"), self.recorder.begin("read 1"))
        first.end()
        var open = OpenSpans()
        for span in self.taken.spans.withLock({ $0 }) { open.note(span) }

        let lost = open.end(failure: "its process was killed")

        #expect(lost.map(\.context) == [second.traceContext])
        #expect(lost.allSatisfy { $0.endedAt != nil && $0.failure == "its process was killed" })
        #expect(open.end(failure: "again") == [])
    }

    @Test func `spans round-trip, and truncated messages are rejected`() throws {
        self.recorder.begin("läuft", ["a": .text("ä"), "b": .number(-1)]).end(
            failure: String(repeating: "ü", count: 1_000)
        )
        let spans = self.taken.spans.withLock { $0 }
        let message = spans.message

        #expect(try [RecordedSpan](message: message) == spans)
        for length in message.indices {
            #expect(throws: (any Error).self) { try [RecordedSpan](message: Array(message[..<length])) }
        }
    }
}
