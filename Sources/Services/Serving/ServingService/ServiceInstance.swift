internal import ActorService
internal import ClusterService
internal import CoreTypes
internal import Engine
internal import Environment
internal import FluentSyntax
internal import Locks
internal import Platform
internal import ServingCore
internal import Telemetry

/// The trace span of a request or call.
struct ServiceSpan: Sendable {
    let context: TraceContext

    /// The ID of the parent span, or 0 if the request started the trace.
    let parent: UInt64
}

/// An instance of a service on this node.
///
/// It performs admission control for requests and calls, and records their metrics.
///
/// Isolation: any thread.
final class ServiceInstance: Sendable {
    enum Admission { case admitted, draining, overloaded }

    private struct Endpoint {
        /// The number of responses in each status class from 1xx to 5xx.
        var statuses = [0, 0, 0, 0, 0]
        var latencies = DurationHistogram()
    }

    private struct State {
        /// The metrics of each endpoint, with the routes first, then the operations, and finally one entry for
        /// unmatched requests.
        var endpoints: [Endpoint]
        var inFlight = 0
        var isDraining = false
        var isHealthy: Bool?

        /// The cumulative number of requests, sampled in each of the last few seconds.
        var samples: [(milliseconds: Int64, total: Int)] = []
    }

    let definition: ServiceDefinition
    let routes: RouteTable
    let program: HostedProgram
    var system: TransientSystem { self.program.system }
    private let endpointNames: [String]
    private let state: Mutex<State>

    private static let sampleLimit = 6

    init(_ definition: ServiceDefinition, of program: HostedProgram) {
        (self.definition, self.program, self.routes) = (definition, program, RouteTable(definition.routes))
        self.endpointNames =
            definition.routes.map { "\($0.method) \($0.pattern.text)" } + definition.operations.map(\.name) + [
                "(other)"
            ]
        self.state = Mutex(State(endpoints: Array(repeating: Endpoint(), count: self.endpointNames.count)))
        for case .directory(let root) in definition.routes.map(\.target) where !StaticFile.isDirectory(root) {
            self.log(
                .warning,
                "'\(root)' is not a directory on this machine, so requests for its static files return 404"
            )
        }
        for route in definition.routes where definition.hasMiddleware {
            for case .literal(let bytes) in route.pattern.segments {
                let encoded = NormalPath.encode(bytes, keepsSlashes: false)
                guard !encoded.utf8.elementsEqual(bytes) else { continue }
                self.log(
                    .warning,
                    "the :path of a request for \(route.pattern.text) is percent-encoded, so middleware that checks "
                        + "it must look for \(encoded)"
                )
            }
        }
    }

    // MARK: Admission

    /// Decides whether to admit a request.
    ///
    /// A draining instance still admits calls from its own job, because requests in flight may depend on them.
    func admit(fromJob job: UInt64?) -> Admission {
        self.state.withLock { state in
            guard !state.isDraining || job == self.program.job else { return .draining }
            guard state.inFlight < self.definition.limits.inFlight else { return .overloaded }
            state.inFlight += 1
            return .admitted
        }
    }

    /// Records the completion of an admitted request.
    ///
    /// `route` is nil if no route matched.
    func finish(route: Int?, status: Int, took duration: Duration) {
        self.state.withLock { state in
            state.inFlight -= 1
            let index = route ?? state.endpoints.count - 1
            state.endpoints[index].statuses[status / 100 - 1] += 1
            state.endpoints[index].latencies.add(duration)
        }
    }

    func noteRefusal(status: Int) {
        self.state.withLock { $0.endpoints[$0.endpoints.count - 1].statuses[status / 100 - 1] += 1 }
    }

    var inFlight: Int { self.state.withLock { $0.inFlight } }

    var isDraining: Bool {
        get { self.state.withLock { $0.isDraining } }
        set { self.state.withLock { $0.isDraining = newValue } }
    }

    /// Whether all health checks of the instance pass, or nil until they all have a result.
    var isHealthy: Bool? {
        get { self.state.withLock { $0.isHealthy } }
        set { self.state.withLock { $0.isHealthy = newValue } }
    }

    /// Returns the response to `/readyz` or `/openapi.json`, unless the service defines that exact route.
    ///
    /// These responses bypass the middleware.
    func probeResponse(to request: IncomingRequest, _ match: RouteTable.Match) -> OutgoingResponse? {
        if case .route(_, let parameters) = match, parameters.isEmpty { return nil }
        let isReadiness = request.path.utf8.elementsEqual("/readyz".utf8)
        guard isReadiness || request.path.utf8.elementsEqual("/openapi.json".utf8),
            ["GET", "HEAD"].contains(request.method)
        else {
            return nil
        }
        guard isReadiness else {
            return OutgoingResponse(status: 200, body: .json(Array(OpenAPIDocument.text(of: self.definition).utf8)))
        }
        guard self.isHealthy == true else { return .error(503, "a health check is failing, or has no result yet") }
        return OutgoingResponse(status: 200, body: .json(Array(#"{"status":"ready"}"#.utf8)))
    }

    // MARK: Calls

    /// Runs an operation; `reply` is called once, on any thread.
    func call(_ call: RemoteCall, timeoutMilliseconds: Int64, reply: @escaping @Sendable (CallReply) -> Void) {
        guard let index = self.definition.operations.firstIndex(where: { $0.name == call.operation }) else {
            return reply(.refused(isOverloaded: false))
        }
        let admission = self.admit(fromJob: call.job)
        guard admission == .admitted else { return reply(.refused(isOverloaded: admission == .overloaded)) }
        let (start, route) = (SystemMonotonicClock().nanoseconds, self.definition.routes.count + index)
        let span = self.makeSpan(traceparent: call.traceparent.isEmpty ? nil : call.traceparent)
        let origin = TaskCompletion { result in
            let response = self.reply(to: call, result.outcome)
            let failure: String? = if case .failure(let failure) = response { failure.message } else { nil }
            let elapsed = Duration.nanoseconds(SystemMonotonicClock().nanoseconds - start)
            self.finish(route: route, status: failure == nil ? 200 : 500, took: elapsed)
            if let span { self.record(span, route: route, took: elapsed, failure: failure) }
            reply(response)
        }
        self.system.start(
            TaskRequest(
                entry: self.definition.operationEntry,
                .call(index: index, argument: call.arguments),
                deadline: start / 1_000_000 + min(timeoutMilliseconds, self.definition.limits.timeoutMilliseconds),
                trace: span?.context,
                depth: Int(call.depth) + 1,
                origin: origin
            )
        )
    }

    private func reply(to call: RemoteCall, _ outcome: TaskResult.Outcome) -> CallReply {
        switch outcome {
        case .value(let bytes): return .value(bytes)
        case .notStarted: return .refused(isOverloaded: false)
        case .interrupted: return .interrupted
        case .failed, .timedOut, .malformed, .response, .streamEnded:
            let reason = self.logFailure(of: "the operation \(call.operation)", outcome)
            // Avoid prefixing the operation's name again at each level of a recursive call.
            let message = reason.hasPrefix(call.name) ? reason : "\(call.name): \(reason)"
            return .failure(CallFailure(outcome.isTimeout ? .timeout : .failed, message))
        }
    }

    // MARK: Logs and traces

    func log(_ kind: ActorStep.Line.Kind, _ text: String) { self.program.log(kind, "\(self.definition.name): \(text)") }

    /// Logs a failure with its source position, and returns its message.
    @discardableResult
    func logFailure(of subject: String, _ outcome: TaskResult.Outcome) -> String {
        self.program.logFailure(of: "\(self.definition.name): \(subject)", outcome)
    }

    /// Returns the span of a request, or nil if the request is not traced.
    func makeSpan(traceparent: String?) -> ServiceSpan? {
        let parent = traceparent.flatMap(TraceContext.init)
        guard parent != nil || self.definition.startsTraces else { return nil }
        let entropy = SystemEntropy()
        guard let trace = parent?.trace ?? TraceContext.TraceID(high: entropy.next(), low: entropy.next()),
            let context = TraceContext(trace: trace, span: entropy.next(), isSampled: parent?.isSampled ?? true)
        else { return nil }
        return ServiceSpan(context: context, parent: parent?.span ?? 0)
    }

    func record(_ span: ServiceSpan, route: Int?, took duration: Duration, failure: String?) {
        guard span.context.isSampled else { return }
        let name = "\(self.definition.name) \(self.endpointNames[route ?? self.endpointNames.count - 1])"
        self.program.recorder?.record(name, as: span.context, under: span.parent, took: duration, failure: failure)
    }

    // MARK: Metrics

    /// Records the number of requests so far.
    ///
    /// It is called about once a second.
    func sample(at now: Int64) {
        self.state.withLock { state in
            state.samples =
                state.samples.suffix(Self.sampleLimit - 1) + [
                    (now, state.endpoints.reduce(0) { $0 + $1.statuses.reduce(0, +) })
                ]
        }
    }

    func fill(_ document: inout ServicesDocument.Instance) {
        let state = self.state.withLock { $0 }
        document.inFlight = state.inFlight
        if let first = state.samples.first, let last = state.samples.last, first.milliseconds < last.milliseconds {
            document.requestsPerSecond =
                Double(last.total - first.total) * 1_000 / Double(last.milliseconds - first.milliseconds)
        }
        document.total = Self.summary("total", state.endpoints)
        document.endpoints = zip(self.endpointNames, state.endpoints).map { Self.summary($0, [$1]) }
    }

    private static func summary(_ name: String, _ endpoints: [Endpoint]) -> ServicesDocument.Endpoint {
        let histograms = endpoints.map(\.latencies.cumulative)
        let counts = histograms[0].indices.map { bucket in histograms.reduce(0) { $0 + $1[bucket].count } }
        func quantile(_ share: Double) -> Double? {
            guard let total = counts.last, total > 0,
                let bucket = counts.firstIndex(where: { Double($0) >= share * Double(total) })
            else {
                return nil
            }
            return Double(histograms[0][bucket].bound).flatMap { $0.isFinite ? $0 * 1_000 : nil }
        }
        return ServicesDocument.Endpoint(
            name: name,
            requests: endpoints.reduce(0) { $0 + $1.statuses.reduce(0, +) },
            errors: endpoints.reduce(0) { $0 + $1.statuses[4] },
            p50Milliseconds: quantile(0.5),
            p99Milliseconds: quantile(0.99)
        )
    }

    var metricsText: String {
        var metrics = NodeMetrics()
        Self.count([self], into: &metrics)
        return metrics.text
    }

    static func count(_ instances: [ServiceInstance], into metrics: inout NodeMetrics) {
        var requests: [(labels: String, value: Int)] = []
        var latencies: [(labels: String, value: DurationHistogram)] = []
        for instance in instances {
            for (name, endpoint) in zip(instance.endpointNames, instance.state.withLock { $0.endpoints }) {
                let labels = [("service", instance.definition.name), ("endpoint", name)]
                for (index, count) in endpoint.statuses.enumerated() where count > 0 {
                    requests.append((NodeMetrics.labels(labels + [("status", "\(index + 1)xx")]), count))
                }
                if endpoint.latencies.count > 0 { latencies.append((NodeMetrics.labels(labels), endpoint.latencies)) }
            }
        }
        let labelled = instances.map { (labels: NodeMetrics.labels([("service", $0.definition.name)]), instance: $0) }
        metrics.add(
            "service_requests_total",
            "Requests and calls, by endpoint and status class.",
            .counter,
            requests
        )
        metrics.add(
            "service_request_seconds",
            "The time from receiving a complete request to sending its response.",
            latencies
        )
        metrics.add(
            "service_requests_in_flight",
            "Requests and calls that are being handled.",
            .gauge,
            labelled.map { ($0.labels, $0.instance.inFlight) }
        )
        metrics.add(
            "service_healthy",
            "Whether the health checks of the instance pass.",
            .gauge,
            labelled.map { ($0.labels, $0.instance.isHealthy == true ? 1 : 0) }
        )
    }
}

/// A task result receiver that passes the result to a closure.
final class TaskCompletion: TaskOrigin {
    private let body: @Sendable (TaskResult) -> Void

    init(_ body: @escaping @Sendable (TaskResult) -> Void) { self.body = body }

    func finish(_ result: TaskResult) { self.body(result) }
}

extension TaskResult.Outcome {
    /// Whether the task timed out or failed with an uncaught timeout from a remote call.
    var isTimeout: Bool {
        switch self {
        case .timedOut: true
        case .failed(let error): if case .call(let failure) = error.code { failure.kind == .timeout } else { false }
        default: false
        }
    }
}
