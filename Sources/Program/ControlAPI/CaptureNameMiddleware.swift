internal import CatalogCore
import Credentials
import Hummingbird
import HummingbirdCore
import NIOCore

/// Middleware that shows only administrators the names that an earlier release derived from database credentials.
///
/// Those names are part of job names, checkpoints, logs and errors, which cannot change while the capture keeps its slot.
struct CaptureNameMiddleware: RouterMiddleware {
    func handle(
        _ request: Request,
        context: ControlContext,
        next: @concurrent (Request, ControlContext) async throws -> Response
    ) async throws -> Response {
        var response = try await next(request, context)
        guard context.caller.grant?.role.includes(.admin) == false,
            let parts = context.endpointPath?.split(separator: "/").drop(while: { $0 == "v1" }),
            ["jobs", "metrics", "traces"].contains(parts.first), parts.last != "results"
        else { return response }
        // These routes send one buffer, whose length stays the same.
        let body = response.body
        response.body = ResponseBody(contentLength: body.contentLength) { writer in
            try await body.map { ByteBuffer(bytes: CaptureUse.hidingDigests(in: Array($0.readableBytesView))) }.write(
                writer
            )
        }
        return response
    }
}
