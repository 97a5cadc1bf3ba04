package import CoreTypes
package import Environment
internal import Locks
package import Tracing

/// A tracer that records the spans of one process and reports each span when it starts and again when it ends.
///
/// Isolation: any thread.
package final class SpanRecorder: Tracer {
    private let place: Mutex<String>
    private let entropy: any Entropy
    fileprivate let take: @Sendable (RecordedSpan) -> Void

    /// Creates a recorder.
    ///
    /// - Parameters:
    ///   - place: The human-readable name of this process.
    ///   - entropy: The source of trace and span IDs.
    ///   - take: The closure to call when a span starts and again when it ends. It must not block.
    package init(place: String, entropy: any Entropy, take: @escaping @Sendable (RecordedSpan) -> Void) {
        self.place = Mutex(place)
        self.entropy = entropy
        self.take = take
    }

    /// Sets the process name that is recorded in subsequent spans.
    package func settle(at place: String) { self.place.withLock { $0 = place } }

    /// Starts a child span of `parent`, or a new trace if there is no parent.
    package func begin(
        _ name: String,
        under parent: TraceContext? = nil,
        ofKind kind: RecordedSpan.Kind = .internal,
        _ attributes: [String: RecordedSpan.Value] = [:]
    ) -> OpenSpan {
        self.begin(name, under: parent, ofKind: kind, at: SpanClock.now, attributes)
    }

    fileprivate func begin(
        _ name: String,
        under parent: TraceContext?,
        ofKind kind: RecordedSpan.Kind,
        at nanoseconds: UInt64,
        _ attributes: [String: RecordedSpan.Value]
    ) -> OpenSpan {
        let trace =
            parent?.trace ?? self.draw { TraceContext.TraceID(high: self.entropy.next(), low: self.entropy.next()) }
        let context = self.draw {
            TraceContext(trace: trace, span: self.entropy.next(), isSampled: parent?.isSampled ?? true)
        }
        var span = RecordedSpan(
            context: context,
            parent: parent?.span ?? 0,
            kind: kind,
            place: self.place.withLock { $0 },
            name: name,
            startedAt: nanoseconds
        )
        span.attributes = attributes
        return OpenSpan(span, recorder: self)
    }

    /// Records a completed span that ends now.
    ///
    /// The span's context was assigned in advance, before it was known whether the work would commit.
    package func record(
        _ name: String,
        as context: TraceContext,
        under parent: UInt64,
        took duration: Duration,
        failure: String?
    ) {
        let now = SpanClock.now
        let start = now - min(now, UInt64(max(0, duration / .nanoseconds(1))))
        var span = RecordedSpan(
            context: context,
            parent: parent,
            kind: .consumer,
            place: self.place.withLock { $0 },
            name: name,
            startedAt: start
        )
        span.endedAt = now
        span.failure = failure.map { RecordedSpan.short($0) }
        self.take(span)
    }

    /// Calls `next` until it returns an ID, because a random value of 0 is not a valid ID.
    private func draw<ID>(_ next: () -> ID?) -> ID {
        while true {
            if let id = next() { return id }
        }
    }

    // MARK: Tracer

    package func startSpan<Instant: TracerInstant>(
        _ operationName: String,
        context: @autoclosure () -> InstrumentationContext,
        ofKind kind: SpanKind,
        at instant: @autoclosure () -> Instant,
        function: String,
        file fileID: String,
        line: UInt
    ) -> OpenSpan {
        let kind: RecordedSpan.Kind =
            switch kind {
            case .server: .server
            case .client: .client
            case .producer: .producer
            case .consumer: .consumer
            case .internal: .internal
            }
        return self.begin(
            operationName,
            under: context()[TraceContextKey.self],
            ofKind: kind,
            at: SpanClock.time(of: instant()),
            [:]
        )
    }

    /// Does nothing, because the recorder does not buffer spans.
    package func forceFlush() {}

    package func extract<Carrier, Extract: Extractor>(
        _ carrier: Carrier,
        into context: inout InstrumentationContext,
        using extractor: Extract
    ) where Extract.Carrier == Carrier {
        guard let text = extractor.extract(key: TraceContextKey.header, from: carrier),
            let parent = TraceContext(traceparent: text)
        else { return }
        context[TraceContextKey.self] = parent
    }

    package func inject<Carrier, Inject: Injector>(
        _ context: InstrumentationContext,
        into carrier: inout Carrier,
        using injector: Inject
    ) where Inject.Carrier == Carrier {
        guard let parent = context[TraceContextKey.self] else { return }
        injector.inject(parent.traceparent, forKey: TraceContextKey.header, into: &carrier)
    }
}

/// The key under which the trace context is stored in a task's instrumentation context.
package enum TraceContextKey: InstrumentationContextKey {
    package typealias Value = TraceContext

    package static let header = "traceparent"
}

/// A span that has not ended yet.
///
/// Isolation: any thread. Changes after the span has ended are ignored.
package final class OpenSpan: Span {
    private let span: Mutex<RecordedSpan>
    private let recorder: SpanRecorder

    /// The trace context to propagate to other processes.
    package let traceContext: TraceContext

    fileprivate init(_ span: RecordedSpan, recorder: SpanRecorder) {
        self.traceContext = span.context
        self.recorder = recorder
        self.span = Mutex(span)
        recorder.take(span)
    }

    /// Starts a child span.
    package func begin(_ name: String, _ attributes: [String: RecordedSpan.Value] = [:]) -> OpenSpan {
        self.recorder.begin(name, under: self.traceContext, attributes)
    }

    package subscript(_ name: String) -> RecordedSpan.Value? {
        get { self.span.withLock { $0.attributes[name] } }
        set { self.span.withLock { $0.attributes[name] = newValue } }
    }

    /// Ends the span, and marks it as failed if `failure` is not empty.
    package func end(failure: String? = nil) {
        if let failure, !failure.isEmpty { self.setStatus(SpanStatus(code: .error, message: failure)) }
        self.end(at: DefaultTracerClock.now)
    }

    // MARK: Span

    package var context: InstrumentationContext {
        var context = InstrumentationContext.topLevel
        context[TraceContextKey.self] = self.traceContext
        return context
    }

    package var operationName: String {
        get { self.span.withLock { $0.name } }
        set { self.span.withLock { $0.name = RecordedSpan.short(newValue) } }
    }

    package var attributes: SpanAttributes {
        get {
            let known = self.span.withLock { $0.attributes }
            return SpanAttributes(known.mapValues { SpanAttribute($0) })
        }
        set {
            var attributes: [String: RecordedSpan.Value] = [:]
            newValue.forEach { attributes[$0] = RecordedSpan.Value($1) }
            self.span.withLock { $0.attributes = attributes }
        }
    }

    package var isRecording: Bool { self.span.withLock { $0.endedAt == nil } }

    package func setStatus(_ status: SpanStatus) {
        self.span.withLock { span in
            // A status without a message keeps the error that was already recorded.
            let text = status.message ?? span.failure ?? "failed"
            span.failure = status.code == .error ? RecordedSpan.short(text) : nil
        }
    }

    /// Records an event as a zero-length span, so that it appears at the time when it happened.
    package func addEvent(_ event: SpanEvent) {
        let moment = self.recorder.begin(
            event.name,
            under: self.traceContext,
            ofKind: .internal,
            at: event.nanosecondsSinceEpoch,
            [:]
        )
        moment.attributes = event.attributes
        moment.end(at: DefaultTracerClock.Timestamp(nanosecondsSinceEpoch: event.nanosecondsSinceEpoch))
    }

    package func recordError<Instant: TracerInstant>(
        _ error: any Error,
        attributes: SpanAttributes,
        at instant: @autoclosure () -> Instant
    ) {
        self.setStatus(SpanStatus(code: .error, message: "\(error)"))
    }

    /// Records the linked trace as an attribute.
    package func addLink(_ link: SpanLink) {
        guard let other = link.context[TraceContextKey.self] else { return }
        self["weir.link"] = .text(other.traceparent)
    }

    package func end<Instant: TracerInstant>(at instant: @autoclosure () -> Instant) {
        let now = SpanClock.time(of: instant())
        let ended = self.span.withLock { span -> RecordedSpan? in
            guard span.endedAt == nil else { return nil }
            span.endedAt = max(now, span.startedAt)
            return span
        }
        if let ended { self.recorder.take(ended) }
    }
}

extension SpanAttribute {
    fileprivate init(_ value: RecordedSpan.Value) {
        switch value {
        case .number(let number): self = .int64(number)
        case .text(let text): self = .string(text)
        }
    }
}

extension RecordedSpan.Value {
    fileprivate init(_ attribute: SpanAttribute) {
        switch attribute {
        case .int32(let number): self = .number(Int64(number))
        case .int64(let number): self = .number(number)
        case .double(let number): self = .text("\(number)")
        case .bool(let flag): self = .text("\(flag)")
        case .string(let text): self = .text(RecordedSpan.short(text))
        case .stringConvertible(let value): self = .text(RecordedSpan.short("\(value)"))
        default: self = .text(RecordedSpan.short("\(attribute)"))
        }
    }
}
