internal import Columns
internal import Synchronization

/// The node's side of one ``SQLCall``.
///
/// Releasing the object frees the response in the SQL process.
package final class SQLExchange: Sendable {
    private static let lastNumber = Atomic(0)

    private let link: ProcessLink?
    private let number = SQLExchange.lastNumber.add(1, ordering: .relaxed).newValue
    private let isOpen = Atomic(true)

    package init(_ service: SQLNodeService) { self.link = service.link() }

    deinit { self.cancel() }

    /// Sends the call, and passes the head and the first part of the response to `receive`, which must not block.
    package func start(_ call: SQLCall, body: [UInt8], receive: @escaping @Sendable (SQLReply, [UInt8]) -> Void) {
        var call = call
        call.number = self.number
        let finish: @Sendable ([UInt8]?) -> Void = { response in
            let (reply, part) = SQLReply.decode(response) ?? Self.unavailable.response
            if part.count == reply.byteCount { self.isOpen.store(false, ordering: .relaxed) }
            receive(reply, part)
        }
        if let link { link.send(.call, call.encoded(with: body), receive: finish) } else { finish(nil) }
    }

    private static let unavailable = SQLProblem(
        QueryError(
            "process-unavailable",
            "the node's SQL process has ended or is not responding",
            help: "repeat a query; check whether any other statement has taken effect"
        ),
        sqlState: "08006"
    )

    /// Returns the part of the response that starts at an offset, or nil if the response is lost.
    package func read(from offset: Int) async -> [UInt8]? {
        guard let link else { return nil }
        return await withCheckedContinuation { continuation in
            link.send(.read, BodyPosition(call: self.number, offset: offset).encoded()) {
                continuation.resume(returning: $0?.isEmpty == false ? $0 : nil)
            }
        }
    }

    /// Reports that the client has gone, which cancels a running query.
    package func cancel() {
        guard self.isOpen.exchange(false, ordering: .relaxed) else { return }
        self.link?.send(.release, BodyPosition(call: self.number).encoded())
    }
}

extension SQLNodeService {
    /// Runs the body of a `POST /v1/sql` with the role `read`, and passes the first part of the response to `receive`.
    @Sendable package func query(_ request: [UInt8], receive: @escaping @Sendable ([UInt8]) -> Void) {
        SQLExchange(self).start(SQLCall(.execute, user: nil, isAdmin: false), body: request) { receive($1) }
    }
}
