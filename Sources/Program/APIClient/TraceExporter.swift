import ClusterService
import Environment
import FoundationEssentials
import Locks
import Platform
package import Telemetry

/// An exporter that sends spans to a collector by OTLP over HTTP.
///
/// The endpoint and headers come from the OpenTelemetry environment variables. Spans that the collector does not accept
/// in time are dropped, so tracing never blocks.
///
/// Isolation: any thread; ``close()`` blocks.
package final class TraceExporter: Sendable {
    private struct State {
        var waiting: [RecordedSpan] = []
        var droppedCount = 0
        var isClosed = false

        /// The most recently logged export error.
        var problem: String?
        var pause = ExportPause()
    }

    private let client: ControlClient
    private let collector: CollectorAddress
    private let service: String
    private let log: @Sendable (String) -> Void
    private let state = Mutex(State())
    private let wakeup = Wakeup()
    private let thread = Mutex<PinnedThreads?>(nil)

    /// The maximum number of queued spans.
    private static let waitingLimit = 16_384
    private static let requestSpansLimit = 512

    private static let sendSeconds: Int64 = 5
    private static let closingSeconds: Int64 = 2

    /// Starts an exporter if a collector is configured.
    ///
    /// - Parameters:
    ///   - variable: Returns the value of an environment variable.
    ///   - log: Receives messages for the user.
    /// - Returns: The exporter, or nil if no collector is configured or the configuration is invalid, which is only
    ///   logged.
    package static func start(
        variable: (String) -> String?,
        log: @escaping @Sendable (String) -> Void
    ) -> TraceExporter? {
        do throws(ControlAccessError) {
            guard let collector = try CollectorAddress(variable: variable) else { return nil }
            return try TraceExporter(collector, variable, log)
        } catch {
            log("\(error)")
            return nil
        }
    }

    private init(
        _ collector: CollectorAddress,
        _ variable: (String) -> String?,
        _ log: @escaping @Sendable (String) -> Void
    ) throws(ControlAccessError) {
        self.collector = collector
        self.service = variable("OTEL_SERVICE_NAME") ?? "weir"
        self.log = log
        self.client =
            collector.isSecure
            ? try ControlClient(
                server: collector.server,
                token: nil,
                trusting: variable("OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE")
                    ?? variable("OTEL_EXPORTER_OTLP_CERTIFICATE")
            ) : ControlClient(server: collector.server)
        do {
            try self.thread.withLock { thread throws(EnvironmentError) in
                thread = try PinnedThreads(count: 1, name: "weir-traces", isPinned: false) { [self] _ in
                    while self.sendSome() {}
                }
            }
        } catch {
            throw ControlAccessError(reason: "cannot send traces to \(collector.text): \(error)")
        }
    }

    package func add(_ span: RecordedSpan) {
        self.state.withLock { state in
            if state.waiting.count < Self.waitingLimit { state.waiting.append(span) } else { state.droppedCount += 1 }
        }
    }

    /// Makes one attempt to send the remaining spans, and stops the exporter.
    package func close() {
        self.state.withLock { $0.isClosed = true }
        self.wakeup.signal()
        self.thread.withLock { $0 = nil }
    }

    /// Waits for the export interval, and then sends the queued spans.
    ///
    /// Returns false when the exporter should stop.
    private func sendSome() -> Bool {
        let (wasClosed, pause) = self.state.withLock { ($0.isClosed, $0.pause.milliseconds) }
        if !wasClosed { self.wakeup.wait(milliseconds: pause) }
        while true {
            let (spans, isClosed) = self.state.withLock { state in
                let spans = Array(state.waiting.prefix(Self.requestSpansLimit))
                state.waiting.removeFirst(spans.count)
                return (spans, state.isClosed)
            }
            guard !spans.isEmpty else { return !isClosed }
            guard self.send(spans, seconds: isClosed ? Self.closingSeconds : Self.sendSeconds) else {
                // Do not retry if the exporter has been closed in the meantime.
                return !self.state.withLock { $0.isClosed }
            }
        }
    }

    /// Sends one batch of spans.
    ///
    /// Returns false if the exporter should back off.
    private func send(_ spans: [RecordedSpan], seconds: Int64) -> Bool {
        let body = TraceExport(spans, service: self.service).json
        let headers = [("Content-Type", "application/json")] + self.collector.headers
        let reply = try? self.client.send(.post, self.collector.path, body: body, headers: headers, seconds: seconds)
        let status = reply?.status
        switch status {
        case .some(200..<300):
            self.state.withLock { $0.pause.succeeded() }
            self.note(nil)
            return true
        // OTLP defines these outcomes as retryable.
        case nil, 429, 502, 503, 504:
            self.keep(spans)
            self.state.withLock { $0.pause.failed(retryAfter: reply?.retryAfter) }
            self.note(status.map { "the collector responded with status \($0)" } ?? "the collector did not respond")
            return false
        case .some(let status):
            self.note("the collector rejected them with status \(status)")
            return true
        }
    }

    private func keep(_ spans: [RecordedSpan]) {
        self.state.withLock { state in
            let capacity = max(0, Self.waitingLimit - state.waiting.count)
            state.droppedCount += max(0, spans.count - capacity)
            state.waiting.insert(contentsOf: spans.prefix(capacity), at: 0)
        }
    }

    /// Logs a problem unless it is the same as the previous one.
    private func note(_ problem: String?) {
        let (isNew, droppedCount) = self.state.withLock { state in
            defer { state.problem = problem }
            defer { if problem == nil { state.droppedCount = 0 } }
            return (state.problem != problem, state.droppedCount)
        }
        guard isNew else { return }
        if let problem {
            self.log("cannot send traces to \(self.collector.text): \(problem); see OTEL_EXPORTER_OTLP_ENDPOINT")
        } else if droppedCount > 0 {
            self.log(
                "\(self.collector.text) is accepting traces again; \(droppedCount) spans were dropped in the meantime"
            )
        }
    }
}

/// The delay between requests to a collector, which backs off exponentially after failures or follows `Retry-After`.
///
/// Source: OTLP specification, "OTLP/HTTP Throttling".
struct ExportPause {
    private(set) var milliseconds = Self.usual

    private static let usual: Int64 = 1_000
    private static let longest: Int64 = 60_000
    private static let longestAskedFor: Int64 = 600_000

    mutating func succeeded() { self.milliseconds = Self.usual }

    /// Records a failure.
    ///
    /// `seconds` is the value of `Retry-After`, if any.
    mutating func failed(retryAfter seconds: Int64?) {
        if let seconds, seconds > 0 {
            self.milliseconds = min(seconds, Self.longestAskedFor / 1_000) * 1_000
        } else {
            self.milliseconds = min(self.milliseconds * 2, Self.longest)
        }
    }
}

/// The endpoint of a trace collector.
struct CollectorAddress {
    let server: NodeAddress
    let isSecure: Bool
    let path: String
    let headers: [(name: String, value: String)]

    /// The address as shown in messages.
    let text: String

    /// Reads the endpoint from the environment.
    ///
    /// Source: OpenTelemetry, "Protocol Exporter", which defines the variables and the path that is appended to the
    /// base endpoint.
    init?(variable: (String) -> String?) throws(ControlAccessError) {
        let own = variable("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
        guard let text = own ?? variable("OTEL_EXPORTER_OTLP_ENDPOINT") else { return nil }
        guard let url = URL(string: text), let host = url.host(), !host.isEmpty,
            ["http", "https"].contains(url.scheme)
        else {
            throw ControlAccessError(
                reason:
                    "cannot send traces to '\(text.contains("@") ? "…" : text)': the address is invalid; set "
                    + "OTEL_EXPORTER_OTLP_ENDPOINT to a URL such as http://127.0.0.1:4318"
            )
        }
        // Omit any credentials in the URL.
        self.text = "\(url.scheme ?? "http")://\(host)\(url.port.map { ":\($0)" } ?? "")\(url.path())"
        self.isSecure = url.scheme == "https"
        self.server = NodeAddress(host: host, port: url.port ?? (url.scheme == "https" ? 443 : 80))
        let path = url.path()
        self.path = own != nil ? (path.isEmpty ? "/" : path) : (path.hasSuffix("/") ? path : path + "/") + "v1/traces"
        let headers = variable("OTEL_EXPORTER_OTLP_TRACES_HEADERS") ?? variable("OTEL_EXPORTER_OTLP_HEADERS") ?? ""
        self.headers = headers.split(separator: ",").compactMap { pair in
            let parts = pair.split(separator: "=", maxSplits: 1)
            guard parts.count == 2, let value = PercentCoding.decode(Array(parts[1].utf8)) else { return nil }
            return (String(parts[0].filter { $0 != " " }), String(decoding: value, as: UTF8.self))
        }
    }
}
