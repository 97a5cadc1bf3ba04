import ClusterService
import HTTPTypes
import Hummingbird

/// Middleware that rejects everything except the liveness check while a node waits for its cluster.
struct StartupMiddleware: RouterMiddleware {
    let node: ClusterNode
    let hasStarted: @Sendable () -> Bool

    func handle(
        _ request: Request,
        context: ControlContext,
        next: @concurrent (Request, ControlContext) async throws -> Response
    ) async throws -> Response {
        if self.hasStarted() || request.uri.path == "/healthz" { return try await next(request, context) }
        let problem = await self.node.status.problem
        throw Problem(.serviceUnavailable, "not ready: \(problem ?? "the node is starting")")
    }
}
