internal import EventualService
import HTTPTypes
import Hummingbird
import NIOCore

/// The route `POST /v1/log/eventual`, which gives programs run by `weir eval` access to this node's eventually
/// consistent data.
struct EventualRoutes {
    let service: EventualNodeService

    func add(to router: Router<ControlContext>) {
        router.post("/v1/log/eventual") { request, _ in
            let call = try await request.wholeBody(upTo: RemoteCall.bytesLimit)
            let reply: [UInt8]? = await withCheckedContinuation { continuation in
                let isCall = self.service.serve(call) { continuation.resume(returning: $0) }
                if !isCall { continuation.resume(returning: nil) }
            }
            guard let reply else {
                throw Problem(
                    .badRequest,
                    "cannot decode the body: this path is for 'weir eval'; use the same version of weir as the nodes"
                )
            }
            return Response(
                status: .ok,
                headers: [.contentType: "application/octet-stream"],
                body: ResponseBody(byteBuffer: ByteBuffer(bytes: reply))
            )
        }
    }
}
