import CoreTypes
import HTTPTypes
import Hummingbird
import Telemetry

extension SpanRecorder {
    /// Handles a request within a span, which is a child of the client's span if the request specifies one.
    func traced(
        _ request: Request,
        _ name: String,
        _ reply: (OpenSpan) async throws -> Response
    ) async throws -> Response {
        let span = self.begin(name, under: request.traceParent, ofKind: .server)
        span["http.request.method"] = .text(request.method.rawValue)
        do {
            let response = try await reply(span)
            span["http.response.status_code"] = .number(Int64(response.status.code))
            span.end(failure: nil)
            return response
        } catch {
            let problem = error as? Problem
            span["http.response.status_code"] = problem.map { .number(Int64($0.status.code)) }
            // Record only the first line, because the rest quotes the program's source, which must not leak into
            // traces.
            let detail = problem?.detail ?? "\(error)"
            span.end(failure: detail.split(separator: "\n").first.map { String($0) } ?? "failed")
            throw error
        }
    }
}

extension Request {
    /// The client's trace context from the `traceparent` header, or nil if there is none.
    var traceParent: TraceContext? {
        HTTPField.Name(TraceContextKey.header).flatMap { self.headers[$0] }.flatMap { TraceContext(traceparent: $0) }
    }
}
