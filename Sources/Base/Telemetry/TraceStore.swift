package import CoreTypes
internal import Locks
package import WireFormat

/// An in-memory store of a node's most recent traces, for users who have no collector.
///
/// A streaming job produces spans indefinitely, so each trace retains only its earliest spans, which show how it
/// started, and its most recent spans.
///
/// Isolation: any thread.
package final class TraceStore: Sendable {
    private struct Trace {
        var first: [RecordedSpan] = []
        var newest: [RecordedSpan] = []

        /// Adds a span, replacing any earlier record of the same span.
        mutating func add(_ span: RecordedSpan) {
            if let place = self.newest.lastIndex(where: { $0.context.span == span.context.span }) {
                self.newest[place] = span
            } else if let place = self.first.lastIndex(where: { $0.context.span == span.context.span }) {
                self.first[place] = span
            } else if self.first.count < TraceStore.firstSpansLimit {
                self.first.append(span)
            } else {
                if self.newest.count == TraceStore.newestSpansLimit { self.newest.removeFirst(self.newest.count / 4) }
                self.newest.append(span)
            }
        }
    }

    private struct State {
        var traces: [TraceContext.TraceID: Trace] = [:]

        /// The trace IDs, from least to most recently updated.
        var order: [TraceContext.TraceID] = []
    }

    private let state = Mutex(State())

    /// The callback for every finished span.
    ///
    /// It must not block.
    private let export: @Sendable (RecordedSpan) -> Void

    package static let tracesLimit = 128
    package static let firstSpansLimit = 200
    package static let newestSpansLimit = 300

    package init(export: @escaping @Sendable (RecordedSpan) -> Void = { _ in }) { self.export = export }

    package func add(_ span: RecordedSpan) {
        let id = span.context.trace
        self.state.withLock { state in
            if state.order.last != id {
                if let place = state.order.firstIndex(of: id) { state.order.remove(at: place) }
                state.order.append(id)
            }
            if state.order.count > Self.tracesLimit { state.traces[state.order.removeFirst()] = nil }
            state.traces[id, default: Trace()].add(span)
        }
        if span.endedAt != nil, span.context.isSampled { self.export(span) }
    }

    /// Returns the spans of a trace in the order in which they were first added.
    package func spans(of id: TraceContext.TraceID) -> [RecordedSpan] {
        self.state.withLock { state in state.traces[id].map { $0.first + $0.newest } ?? [] }
    }
}

extension [RecordedSpan] {
    /// The spans, encoded for sending to another node.
    package var message: [UInt8] {
        var writer = MessageWriter()
        writer.write(self) { span, writer in span.write(to: &writer) }
        return writer.bytes
    }

    package init(message: [UInt8]) throws(MessageError) {
        var reader = MessageReader(message)
        self = try reader.readArray { reader throws(MessageError) in try RecordedSpan(from: &reader) }
        try reader.end()
    }
}
