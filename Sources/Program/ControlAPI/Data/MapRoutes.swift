import DataCore
import HTTPTypes
import Hummingbird
import NIOCore
import RaftKV
import WireFormat

/// The maps of programs, as they have them: keys and values are those of the language, written as JSON.
///
/// | request | |
/// | --- | --- |
/// | `GET /v1/maps/NAME/KEY` | the value; its version is the `ETag`. `wait=30s` waits for another than `If-None-Match` names |
/// | `PUT /v1/maps/NAME/KEY` | sets it to the body, for `ttl=10s` or for good |
/// | `DELETE /v1/maps/NAME/KEY` | removes it |
/// | `GET /v1/maps/NAME?prefix=…&after=…` | a part of the entries, in no particular order |
///
/// `KEY` is a text, or with `key=json` any value. `If-Match`, `If-None-Match` and `Idempotency-Key` are heeded as by
/// ``KeyValueRoutes``.
struct MapRoutes {
    let data: DataAccess

    /// What the paths of all their requests begin with.
    static let path = "/v1/maps/"

    /// What people call a body.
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
        let end = ContinuousClock.now + .milliseconds(wait ?? 0)
        // A client that has seen a value waits for its removal too. Any other client waits for the key to appear.
        var knowsValue = preconditions.namesKnownVersion
        while true {
            let row = try await self.data.row(key)
            knowsValue = knowsValue || row != nil
            let verdict = preconditions.verdict(for: row?.version)
            let left = Int64((end - .now) / .milliseconds(1))
            if let ticket, row == nil ? !knowsValue : verdict == .unchanged, left > 0, presence?.isGone == false {
                await ticket.change(milliseconds: min(left, self.data.watch.lookMilliseconds))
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
            // Without one also keys that aren't texts.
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
                // It can't hold, unless it did when the request came before.
                if let known = try await remembered?.answer(from: self.data) {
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

    /// The version that a key must have; nil for any, and `.max` where none will do.
    ///
    /// `isChosen`: The client has named it, so that there is no second try.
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
            "can't use this name or key: a name has from 1 to about 100 bytes, and a key at most \(DataKey.keyBytesLimit)"
        )
    }

    static func value(of request: Request) async throws -> [UInt8] {
        try await request.wholeBody(upTo: DataStore.valueBytesLimit)
    }

    static func absence(of key: DataKey) -> Problem {
        Problem(.notFound, "can't find the key in \(key.space): it was never set, was removed, or its time has passed")
    }

    // MARK: Answers

    static func response(version: UInt64, status: HTTPResponse.Status = .ok) -> Response {
        self.response("{\"version\":\(version)}", version: version, status: status)
    }

    static func response(_ json: String, version: UInt64? = nil, status: HTTPResponse.Status = .ok) -> Response {
        var headers: HTTPFields = [.contentType: "application/json"]
        if let version { headers[.eTag] = "\"\(version)\"" }
        return Response(status: status, headers: headers, body: .init(byteBuffer: ByteBuffer(string: json + "\n")))
    }
}
