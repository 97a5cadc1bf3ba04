import DataCore
import HTTPTypes
import Hummingbird
import NIOCore
import Platform
import RaftKV
import WireFormat

/// The routes for the replicated maps that programs use.
///
/// Keys and values are FluentAI values written as JSON.
///
/// | Request | Effect |
/// | --- | --- |
/// | `GET /v1/maps/NAME/KEY` | returns the value, with its version as `ETag`; `wait=30s` waits for a version other than `If-None-Match` |
/// | `PUT /v1/maps/NAME/KEY` | sets the value to the body, permanently or with `ttl=10s` |
/// | `DELETE /v1/maps/NAME/KEY` | removes the entry |
/// | `GET /v1/maps/NAME?prefix=…&after=…` | returns a page of entries, in no particular order |
///
/// `KEY` is a string, or any value with `key=json`. `If-Match`, `If-None-Match` and `Idempotency-Key` work as in
/// ``KeyValueRoutes``.
struct MapRoutes {
    let data: DataAccess

    /// The path prefix of all map requests.
    static let path = "/v1/maps/"

    /// The name used for the request body in error messages.
    static let noun = "the value"

    func add(to router: Router<ControlContext>) {
        let group = router.group("/v1/maps")
        group.get(":map") { request, _ in try await self.list(request) }
        group.get(":map/**") { request, context in try await self.get(request, context) }
        group.put(":map/**") { request, _ in
            let key = try Self.key(of: request)
            let body = try await Self.value(of: request)
            let value = try ValueDocument.encoded(json: body, Self.noun)
            let milliseconds = try RequestPath.span("ttl", of: request, atLeast: 1)
            let remembered = try await RememberedRequest(
                request,
                "entry",
                key,
                body: .value(body),
                span: milliseconds,
                in: self.data
            )
            return try await self.change(request, key, .set(key, value, milliseconds: milliseconds), remembered)
        }
        group.delete(":map/**") { request, _ in
            let key = try Self.key(of: request)
            let remembered = try await RememberedRequest(request, "entry", key, in: self.data)
            return try await self.change(request, key, .remove(key), remembered)
        }
    }

    // MARK: Requests

    private func get(_ request: Request, _ context: ControlContext) async throws -> Response {
        let key = try Self.key(of: request)
        let preconditions = try Preconditions(request.headers)
        let wait = try RequestPath.wait(of: request)
        let ticket = wait.map { _ in self.data.watch.begin(key) }
        defer { ticket.map { self.data.watch.end($0) } }
        let presence = ticket == nil ? nil : await context.presence()
        let end = ContinuousClock.Instant.current + .milliseconds(wait ?? 0)
        // If the client has already seen a value, removal of the key also ends the wait. Otherwise, wait for the key to
        // appear.
        var knowsValue = preconditions.namesKnownVersion
        while true {
            let row = try await self.data.row(key)
            knowsValue = knowsValue || row != nil
            let verdict = preconditions.verdict(for: row?.version)
            let left = Int64((end - .current) / .milliseconds(1))
            if let ticket, row == nil ? !knowsValue : verdict == .unchanged, left > 0, presence?.isGone == false {
                await ticket.change(milliseconds: min(left, self.data.watch.pollMilliseconds))
                continue
            }
            guard let row else { throw Self.absence(of: key) }
            switch verdict {
            case .failed: throw Problem.otherVersion(row.version)
            case .unchanged: return Response(status: .notModified, headers: [.eTag: "\"\(row.version)\""])
            case .holds: return Self.response(ValueDocument.json(of: row.value), version: row.version)
            }
        }
    }

    private func list(_ request: Request) async throws -> Response {
        let name = try RequestPath(request).name
        let prefix = request.uri.queryParameters.get("prefix") ?? ""
        let page = try await self.data.rows(
            of: DataKey.space(ofMap: name),
            // Without a prefix, keys that are not strings are listed too.
            prefix: prefix.isEmpty ? [] : try ValueDocument.encodedKey(text: prefix.utf8),
            after: try RequestPath.after(of: request)
        )
        let items = page.elements.map { key, row in
            JSONValue([
                "key": ValueDocument.member(Array(key.key)),
                "value": ValueDocument.member(row.value),
                "version": .count(row.version),
            ])
        }
        let next = page.isLast ? nil : page.elements.last.map { JSONValue.string(RequestPath.cursor(of: $0.key)) }
        let document = JSONValue(["items": .array(items), "next": next])
        return Self.response(document.text)
    }

    private func change(
        _ request: Request,
        _ key: DataKey,
        _ operation: DataTransaction.Operation,
        _ remembered: RememberedRequest?
    ) async throws -> Response {
        let preconditions = try Preconditions(request.headers)
        for _ in 0..<DataAccess.attemptLimit {
            let (version, isChosen) = try await self.expectedVersion(by: preconditions, of: key)
            let reads = version.map { [DataTransaction.Read(key, version: $0)] } ?? []
            let transaction = DataTransaction(reads: reads, operations: [operation])
            if version == .max {
                // The precondition fails, unless this is a retry of a request that has already succeeded.
                if let known = try await remembered?.reply(from: self.data) {
                    return Self.response(version: known.version)
                }
                throw Problem.otherVersion(try await self.data.row(key)?.version ?? 0)
            }
            switch try await self.data.commit(transaction, for: remembered) {
            case .done(let version, _, _): return Self.response(version: version)
            case .conflict where isChosen: throw Problem.otherVersion(try await self.data.row(key)?.version ?? 0)
            case .conflict, .missing: continue
            }
        }
        throw Problem(DataOutcome.conflict(read: 0))
    }

    /// Returns the version that the key must have for the write to succeed: nil if any version is acceptable, or `.max`
    /// if the precondition fails.
    ///
    /// `isChosen` is true if the client specified the version, in which case a conflict is not retried.
    private func expectedVersion(
        by preconditions: Preconditions,
        of key: DataKey
    ) async throws -> (version: UInt64?, isChosen: Bool) {
        switch preconditions.condition {
        case KeyValueCommand.Condition.none?: return (nil, false)
        case .isAbsent?: return (0, true)
        case .hasVersion(let version)?: return (version, true)
        default:
            let version = try await self.data.row(key)?.version
            return (preconditions.verdict(for: version) == .holds ? version ?? 0 : .max, false)
        }
    }

    // MARK: Parts of a request

    private static func key(of request: Request) throws -> DataKey {
        let path = try RequestPath(request)
        guard let encoded = try path.key(of: request), let key = DataKey(map: path.name, encoded) else {
            throw Self.longName
        }
        return key
    }

    static var longName: Problem {
        Problem(
            .badRequest,
            "invalid name or key: a name must be 1 to about 100 bytes long, and a key at most \(DataKey.keyBytesLimit) "
                + "bytes"
        )
    }

    static func value(of request: Request) async throws -> [UInt8] {
        try await request.wholeBody(upTo: DataStore.valueBytesLimit)
    }

    static func absence(of key: DataKey) -> Problem {
        Problem(.notFound, "cannot find the key in \(key.space): it was never set, was removed, or has expired")
    }

    // MARK: Responses

    static func response(version: UInt64, status: HTTPResponse.Status = .ok) -> Response {
        self.response("{\"version\":\(version)}", version: version, status: status)
    }

    static func response(_ json: String, version: UInt64? = nil, status: HTTPResponse.Status = .ok) -> Response {
        var headers: HTTPFields = [.contentType: "application/json"]
        if let version { headers[.eTag] = "\"\(version)\"" }
        return Response(status: status, headers: headers, body: .init(byteBuffer: ByteBuffer(string: json + "\n")))
    }
}
