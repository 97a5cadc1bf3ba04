import DataCore
import HTTPTypes
import Hummingbird
import Platform
import WireFormat

/// The routes for the queues of programs.
///
/// | Request | Effect |
/// | --- | --- |
/// | `POST /v1/queues/NAME` | appends the body as an item, now or after `delay=10s` |
/// | `POST /v1/queues/NAME/take?wait=20s` | removes and returns the first item, or returns 204 if there is none |
/// | `POST /v1/queues/NAME/lease?for=30s` | returns the first item, which is redelivered unless it is acknowledged in time |
/// | `DELETE /v1/queues/NAME/ITEM` | acknowledges a leased item |
/// | `GET /v1/queues/NAME` | returns the item counts and a page of items, without removing them |
///
/// An item that is leased `attempts=5` times without being acknowledged is moved to `GET /v1/queues/NAME/failures`.
struct QueueRoutes {
    let data: DataAccess

    private static let leaseMilliseconds: Int64 = 30_000
    private static let attempts: UInt16 = 5

    func add(to router: Router<ControlContext>) {
        let group = router.group("/v1/queues")
        group.get(":queue") { request, _ in try await self.list(request, try Self.queue(of: request)) }
        group.post(":queue") { request, _ in try await self.add(request) }
        group.get(":queue/failures") { request, _ in
            guard let key = DataKey(failuresOf: try RequestPath(request).name) else { throw MapRoutes.longName }
            return try await self.list(request, key)
        }
        group.post(":queue/take") { request, context in
            let queue = try Self.queue(of: request)
            let remembered = try await RememberedRequest(request, "take", queue, in: self.data)
            return try await self.wait(request, context, for: queue) { try await self.take(from: queue, remembered) }
        }
        group.post(":queue/lease") { request, context in
            let queue = try Self.queue(of: request)
            let operation = try Self.lease(request, queue)
            return try await self.wait(request, context, for: queue) {
                guard
                    case .done(_, let items, _) = try await self.data.commit(
                        DataTransaction(operations: [operation]),
                        for: nil
                    )
                else { throw Problem.otherVersions }
                return items.first.flatMap(\.self).map { Self.document(of: $0) }
            }
        }
        group.delete(":queue/:item") { request, _ in try await self.finish(request) }
    }

    // MARK: Requests

    private func add(_ request: Request) async throws -> Response {
        let queue = try Self.queue(of: request)
        let body = try await MapRoutes.value(of: request)
        let value = try ValueDocument.encoded(json: body, "the item")
        let delay = try RequestPath.span("delay", of: request) ?? 0
        let transaction = DataTransaction(operations: [.append(queue, value, milliseconds: delay)])
        let remembered = try await RememberedRequest(
            request,
            "queue",
            queue,
            body: .value(body),
            span: delay,
            in: self.data
        )
        guard case .done(let version, _, _) = try await self.data.commit(transaction, for: remembered) else {
            throw Problem.otherVersions
        }
        return MapRoutes.response("{\"version\":\(version)}", status: .created)
    }

    private func list(_ request: Request, _ queue: DataKey) async throws -> Response {
        let text = request.uri.queryParameters.get("after") ?? "0"
        guard let number = UInt64(text) else {
            throw Problem(
                .badRequest,
                "invalid cursor after=\(text): use the value of \"next\" from the previous response"
            )
        }
        let extent = try await self.data.extent(of: queue)
        let page = try await self.data.items(of: queue, after: number)
        let document = JSONValue([
            "free": .count(extent.freeCount),
            "leased": .count(extent.heldCount),
            "delayed": .count(extent.delayedCount),
            "items": .array(page.elements.map { .encoded(Self.document(of: $0)) }),
            "next": page.isLast ? nil : page.elements.last.map { .string("\($0.number)") },
        ])
        return MapRoutes.response(document.text)
    }

    private func finish(_ request: Request) async throws -> Response {
        let path = try RequestPath(request)
        let text = String(decoding: path.rest ?? [], as: UTF8.self)
        guard let item = Self.item(text) else {
            throw Problem(
                .badRequest,
                "cannot finish the item '\(text)': expected an item ID returned by a lease, such as 4521984-1"
            )
        }
        let transaction = DataTransaction(
            operations: [.take(try Self.queue(of: request), number: item.number, attempt: item.attempt)]
        )
        let remembered = try await RememberedRequest(
            request,
            "item \(item.number)-\(item.attempt)",
            try Self.queue(of: request),
            in: self.data
        )
        guard case .done(let version, _, _) = try await self.data.commit(transaction, for: remembered) else {
            throw Problem(
                .notFound,
                "cannot finish the item \(text): it is already finished, or its lease expired and another client "
                    + "received it"
            )
        }
        return MapRoutes.response("{\"version\":\(version)}")
    }

    // MARK: Waiting

    /// Responds with a queue item as soon as `take` returns one, or with 204 if the wait times out.
    private func wait(
        _ request: Request,
        _ context: ControlContext,
        for queue: DataKey,
        _ take: () async throws -> String?
    ) async throws -> Response {
        let wait = try RequestPath.wait(of: request) ?? 0
        let ticket = self.data.watch.begin(queue)
        defer { self.data.watch.end(ticket) }
        let end = ContinuousClock.Instant.current + .milliseconds(wait)
        let presence = await context.presence()
        // An item dequeued for a disconnected client would be lost.
        while !presence.isGone {
            if let item = try await take() { return MapRoutes.response(item) }
            repeat {
                let left = Int64((end - .current) / .milliseconds(1))
                guard left > 0 else { return Response(status: .noContent) }
                await ticket.change(milliseconds: min(left, self.data.watch.pollMilliseconds))
            } while try await self.data.extent(of: queue).freeCount == 0 && !presence.isGone
        }
        return Response(status: .noContent)
    }

    private func take(from queue: DataKey, _ remembered: RememberedRequest?) async throws -> String? {
        guard let remembered else {
            let transaction = DataTransaction(operations: [.dequeue(queue)])
            guard case .done(_, let items, _) = try await self.data.commit(transaction, for: nil) else {
                throw Problem.otherVersions
            }
            return items.first.flatMap(\.self).map { Self.document(of: $0) }
        }
        if let known = try await remembered.reply(from: self.data) { return known.text }
        for _ in 0..<DataAccess.attemptLimit {
            // Read the item first, because the transaction that removes it must also store the response.
            guard let item = try await self.data.firstItem(of: queue) else { return nil }
            let operation = DataTransaction.Operation.take(queue, number: item.number, attempt: item.attempt)
            let transaction = DataTransaction(operations: [operation])
            let commit = try await self.data.commit(transaction, for: remembered, reply: Self.document(of: item))
            if case .done(_, _, let reply) = commit { return reply }
        }
        throw Problem(DataOutcome.conflict(read: 0))
    }

    // MARK: Parts

    private static func queue(of request: Request) throws(Problem) -> DataKey {
        guard let key = DataKey(queue: try RequestPath(request).name) else { throw MapRoutes.longName }
        return key
    }

    private static func lease(_ request: Request, _ queue: DataKey) throws -> DataTransaction.Operation {
        guard request.headers[.idempotencyKey] == nil else {
            throw Problem(
                .badRequest,
                "a lease does not support Idempotency-Key; omit the header: if the response is lost, the item is "
                    + "redelivered"
            )
        }
        let text = request.uri.queryParameters.get("attempts") ?? "\(Self.attempts)"
        guard let attempts = UInt16(text), attempts > 0 else {
            throw Problem(.badRequest, "cannot use attempts=\(text): it must be a number from 1 to \(UInt16.max)")
        }
        guard let failures = DataKey(failuresOf: try RequestPath(request).name) else { throw MapRoutes.longName }
        return .lease(
            queue,
            milliseconds: try RequestPath.span("for", of: request, atLeast: 1) ?? Self.leaseMilliseconds,
            attemptLimit: attempts,
            failures: failures
        )
    }

    /// Parses an item ID, which consists of the item's number and its delivery attempt.
    ///
    /// Returns nil if it is malformed.
    static func item(_ text: String) -> (number: UInt64, attempt: UInt16)? {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, let number = UInt64(parts[0]), let attempt = UInt16(parts[1]) else { return nil }
        return (number, attempt)
    }

    static func document(of item: QueueItem) -> String {
        JSONValue([
            "item": .string("\(item.number)-\(item.attempt)"),
            "value": ValueDocument.member(item.content),
            "attempt": .count(item.attempt),
        ]).text
    }
}
