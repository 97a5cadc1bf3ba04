import APIClient
import Credentials
import EventLoops
import HTTPTypes
import Hummingbird
import Locks
import NIOCore
import SQLProcess

/// The routes below `/v1/sql`, which pass requests to the node's SQL process without parsing them.
struct SQLRoutes {
    let service: SQLNodeService

    static let path = "/v1/sql"
    private static let bodyBytesLimit = 1 << 20
    private static let noticeBytesLimit = 400

    func add(to router: Router<ControlContext>) {
        router.post("/v1/sql") { try await self.relay(.execute, $0, $1) }
        router.get("/v1/sql/catalog") { try await self.relay(.listCatalog, $0, $1) }
        router.post("/v1/sql/sessions") { try await self.relay(.openSession, $0, $1) }
        router.post("/v1/sql/sessions/:id/cancel") { try await self.relay(.cancelSession, $0, $1) }
        router.delete("/v1/sql/sessions/:id") { try await self.relay(.closeSession, $0, $1) }
    }

    private func relay(
        _ operation: SQLCall.Operation,
        _ request: Request,
        _ context: ControlContext
    ) async throws -> Response {
        let grant = context.caller.grant
        var call = SQLCall(operation, user: grant?.name, isAdmin: grant?.allowsSharedData(.admin) ?? true)
        call.session = context.parameters.get("id")
        let acceptsCSV = request.headers[.accept]?.lowercased().hasPrefix("text/csv") == true
        call.format = request.uri.queryParameters.get("format") ?? (acceptsCSV ? "csv" : nil)
        let body = try await request.wholeBody(upTo: Self.bodyBytesLimit)
        let (exchange, presence) = (SQLExchange(self.service), await context.presence())
        var watch: RepeatedTask?
        defer { watch?.cancel() }
        let (reply, first): (SQLReply, [UInt8]) = await withCheckedContinuation { continuation in
            exchange.start(call, body: body) { continuation.resume(returning: ($0, $1)) }
            let (loop, interval) = (Loops.shared, TimeAmount.milliseconds(100))
            watch = loop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { _ in
                if presence.isGone { exchange.cancel() }
            }
        }
        context.caller.sqlChanges.withLock { $0 = reply.changes }
        var headers: HTTPFields = [.contentType: reply.contentType, .xContentTypeOptions: "nosniff"]
        if let name = HTTPField.Name(ControlClient.noticeHeader) {
            headers[values: name] = reply.notices.map {
                PercentCoding.encode(Array($0.utf8.prefix(Self.noticeBytesLimit)))
            }
        }
        let content = ResponseBody(contentLength: reply.byteCount) { writer in
            try await writer.write(ByteBuffer(bytes: first))
            var offset = first.count
            while offset < reply.byteCount {
                // The error closes the connection, so the client receives less than the announced length.
                guard let part = await exchange.read(from: offset) else { throw ChannelError.eof }
                try await writer.write(ByteBuffer(bytes: part))
                offset += part.count
            }
            try await writer.finish(nil)
        }
        return Response(status: .init(code: reply.status), headers: headers, body: content)
    }
}
