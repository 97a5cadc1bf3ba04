import ClusterService
import DataCore
import HTTPTypes
import Hummingbird
import RaftKV
import NIOCore

/// The response to a key-value request, shared by the router and the fast path.
struct KeyResponse {
    let status: HTTPResponse.Status
    let type: String

    /// The version for the `ETag` header, or nil for an error.
    let version: UInt64?
    let body: ByteBuffer

    private init(status: HTTPResponse.Status, type: String, version: UInt64?, body: ByteBuffer) {
        self.status = status
        self.type = type
        self.version = version
        self.body = body
    }

    /// Creates the response to a successful read.
    init(_ item: KeyValueStore.Item) {
        let body = ByteBuffer(bytes: item.value)
        self.init(status: .ok, type: "application/octet-stream", version: item.version, body: body)
    }

    /// Creates the response to a write from the store's encoded result.
    init(toChange result: [UInt8]) throws(Problem) {
        switch KeyValueOutcome(result) {
        case .done(let version):
            self.init(
                status: KeyValueOutcome.isOfNewKey(result) ? .created : .ok,
                type: "application/json",
                version: version,
                body: ByteBuffer(string: "{\"version\": \(version)}\n")
            )
        case .conflict(let version): throw .otherVersion(version)
        case .absent: throw Problem(.notFound, "cannot remove the key: it does not exist")
        case .full:
            throw Problem(
                HTTPResponse.Status(code: 507, reasonPhrase: "Insufficient Storage"),
                "cannot store the value: the group has reached its size limit; remove some data"
            )
        case .keyReused: throw .reusedIdempotencyKey
        case .unreadable, nil:
            throw Problem(.internalServerError, "cannot decode the response: the nodes are running different versions")
        }
    }

    /// Creates the response to a read from a program's replicated map.
    init(_ row: DataStore.Row) {
        self.init(
            status: .ok,
            type: "application/json",
            version: row.version,
            body: ByteBuffer(string: ValueDocument.json(of: row.value) + "\n")
        )
    }

    /// Creates the response to a write of a map entry from the store's encoded result.
    init(toEntryChange result: [UInt8]) throws(Problem) {
        guard case .done(let version, _)? = DataOutcome(result) else {
            throw DataOutcome(result).map { Problem($0) } ?? .otherVersions
        }
        let body = ByteBuffer(string: "{\"version\":\(version)}\n")
        self.init(status: .ok, type: "application/json", version: version, body: body)
    }

    init(_ problem: Problem) throws {
        self.init(status: problem.status, type: Problem.type, version: nil, body: try problem.document)
    }

    var response: Response {
        var headers: HTTPFields = [.contentType: self.type]
        if let version { headers[.eTag] = "\"\(version)\"" }
        return Response(status: self.status, headers: headers, body: .init(byteBuffer: self.body))
    }
}

extension Problem {
    /// Returns the error for a failed precondition.
    ///
    /// The version is 0 if the key does not exist.
    static func otherVersion(_ version: UInt64) -> Problem {
        let state = version == 0 ? "there is no such key" : "the key's version is \(version)"
        return Problem(.preconditionFailed, "the request's precondition failed: \(state)")
    }

    static func noKey(in group: String) -> Problem {
        Problem(.notFound, "cannot find the key in the group '\(group)': it was never set, or was removed")
    }
}
