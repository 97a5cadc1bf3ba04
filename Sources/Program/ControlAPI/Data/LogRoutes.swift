import APIClient
import ActorsCore
internal import ClusterService
internal import DataCore
internal import DataService
import HTTPTypes
import Hummingbird
import NIOCore

/// The routes that give programs run remotely by `weir eval` access to the store's log in its binary encoding.
///
/// | Request | Effect |
/// | --- | --- |
/// | `POST /v1/log/transactions` | commits a ``DataTransaction`` and returns a ``DataOutcome`` |
/// | `POST /v1/log/queries` | returns the result of a ``DataQuery`` |
/// | `POST /v1/log/surveys` | returns the result of a ``TransientSurvey/Request`` for all nodes |
struct LogRoutes {
    let data: DataAccess

    static let path = "/v1/log/"
    private static let transactionBytesLimit = 24 << 20
    private static let queryBytesLimit = 16 << 10

    func add(to router: Router<ControlContext>) {
        router.post("/v1/log/transactions") { request, _ in
            // Accept only transactions, not other commands, because only the leader may advance the store clock.
            guard
                case .transact(let transaction)? = DataCommand(
                    try await request.wholeBody(upTo: Self.transactionBytesLimit)
                )
            else { throw Self.unreadable }
            return Self.response(try await self.data.commit(transaction).encoded)
        }
        router.post("/v1/log/queries") { request, _ in
            let body = try await request.wholeBody(upTo: Self.queryBytesLimit)
            switch try? DataQuery(body) {
            // Reject `these`, the only query whose result size is unbounded.
            case nil, .these?: throw Self.unreadable
            case let query?: return Self.response(try await self.data.ask(query))
            }
        }
        router.post("/v1/log/surveys") { request, _ in
            let body = try await request.wholeBody(upTo: Self.queryBytesLimit)
            guard let pending = TransientSurvey.Request(body) else { throw Self.unreadable }
            return Self.response(await self.data.survey(pending).encoded)
        }
    }

    private static var unreadable: Problem {
        Problem(
            .badRequest,
            "cannot decode the body: this path is for 'weir eval'; use the same version of weir as the nodes"
        )
    }

    private static func response(_ bytes: [UInt8]) -> Response {
        Response(
            status: .ok,
            headers: [.contentType: "application/octet-stream"],
            body: ResponseBody(byteBuffer: ByteBuffer(bytes: bytes))
        )
    }
}
