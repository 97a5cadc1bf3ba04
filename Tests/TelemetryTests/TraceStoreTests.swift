import CoreTypes
import Synchronization
import Telemetry
import Testing

@Suite struct TraceStoreTests {
    private static func span(
        _ number: Int,
        of trace: UInt64 = 1,
        isSampled: Bool = true,
        ended: Bool = true
    ) throws -> RecordedSpan {
        let id = try #require(TraceContext.TraceID(high: 0, low: trace))
        let context = try #require(TraceContext(trace: id, span: UInt64(number + 1), isSampled: isSampled))
        var span = RecordedSpan(
            context: context,
            parent: number == 0 ? 0 : 1,
            kind: .internal,
            place: "node 1",
            name: "span \(number)",
            startedAt: 1_000
        )
        span.endedAt = ended ? 2_000 : nil
        return span
    }

    @Test func `a long trace keeps its first spans and its newest spans`() throws {
        let store = TraceStore()
        let count = 5 * TraceStore.newestSpansLimit
        for number in 0..<count { store.add(try Self.span(number)) }

        let names = store.spans(of: try Self.span(0).context.trace).map(\.name)

        #expect(
            Array(names.prefix(TraceStore.firstSpansLimit)) == (0..<TraceStore.firstSpansLimit).map { "span \($0)" }
        )
        #expect(names.last == "span \(count - 1)")
        #expect(names.count <= TraceStore.firstSpansLimit + TraceStore.newestSpansLimit)
    }

    @Test func `an ended span replaces its open version`() throws {
        let store = TraceStore()
        store.add(try Self.span(0, ended: false))
        store.add(try Self.span(1))
        store.add(try Self.span(0))

        #expect(store.spans(of: try Self.span(0).context.trace) == [try Self.span(0), try Self.span(1)])
    }

    @Test func `the least recently updated trace is evicted first`() throws {
        let store = TraceStore()
        for trace in 1...UInt64(TraceStore.tracesLimit) { store.add(try Self.span(0, of: trace)) }
        store.add(try Self.span(1, of: 1))
        store.add(try Self.span(0, of: 1_000))

        #expect(store.spans(of: try Self.span(0, of: 1).context.trace).count == 2)
        #expect(store.spans(of: try Self.span(0, of: 2).context.trace) == [])
    }

    @Test func `a collector gets only ended, sampled spans`() throws {
        let names = Mutex<[String]>([])
        let store = TraceStore { span in names.withLock { $0.append(span.name) } }
        store.add(try Self.span(0, ended: false))
        store.add(try Self.span(1))
        store.add(try Self.span(2, isSampled: false))

        #expect(names.withLock { $0 } == ["span 1"])
    }

    @Test func `the export has hexadecimal IDs and times as strings`() throws {
        var span = try Self.span(1)
        span.failure = "why"
        span.attributes = ["weir.bytes": .number(12)]

        let json = String(decoding: TraceExport([span], service: "shop").json, as: UTF8.self)

        #expect(
            json
                == #"{"resourceSpans":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"shop"}},"#
                + #"{"key":"service.instance.id","value":{"stringValue":"node 1"}}]},"scopeSpans":[{"scope":{"name":"weir"},"#
                + #""spans":[{"attributes":[{"key":"weir.bytes","value":{"intValue":"12"}}],"endTimeUnixNano":"2000","kind":1,"#
                + #""name":"span 1","parentSpanId":"0000000000000001","spanId":"0000000000000002","startTimeUnixNano":"1000","#
                + #""status":{"code":2,"message":"why"},"traceId":"00000000000000000000000000000001"}]}]}]}"#
        )
    }
}
