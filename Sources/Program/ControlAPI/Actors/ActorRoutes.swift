import ActorsCore
import CoreTypes
import DataCore
import Engine
import EventLoops
import FluentSyntax
import HTTPTypes
import Hummingbird
import Platform
import Telemetry
import WireFormat

/// The routes that inspect actors and send messages to them.
///
/// | Request | Effect |
/// | --- | --- |
/// | `GET /v1/actors` | lists types with their actor and message counts; with `type=cart`, lists that type's actors in pages |
/// | `GET /v1/actors/TYPE/KEY` | returns an actor's state, its mailbox and its newest dead letters |
/// | `POST /v1/actors/TYPE/KEY` | sends the body as a message, now or after `delay=10s`; with `wait=20s`, returns the reply |
///
/// `program=shop.fl` may be omitted if only one program has actors of that type. A message is a name such as `"get"`,
/// or a
/// name with arguments such as `["increment", 5]`.
struct ActorRoutes {
    let data: DataAccess
    let recorder: SpanRecorder
    let types = KnownActorTypes()

    func add(to router: Router<ControlContext>) {
        router.get("/v1/actors") { request, context in
            guard let type = request.uri.queryParameters.get("type") else {
                return try await self.survey(request, context)
            }
            return try await self.list(request, context, type: type)
        }
        router.get("/v1/actors/:type") { request, context in try await self.get(request, context) }
        router.get("/v1/actors/:type/**") { request, context in try await self.get(request, context) }
        router.post("/v1/actors/:type") { request, context in try await self.send(request, context) }
        router.post("/v1/actors/:type/**") { request, context in try await self.send(request, context) }
    }

    // MARK: Reading

    private func survey(_ request: Request, _ context: ControlContext) async throws -> Response {
        let program = context.program(namedIn: request)
        let store = try await self.data.copy()
        let transients = await self.data.survey(TransientSurvey.Request(program: program))
        // With a million actors this is slow, so it runs on the thread pool to keep other requests responsive.
        let survey = try await BlockingThreads.shared.runIfActive { ActorSurvey(store, program: program, transients) }
        return MapRoutes.response(survey.json)
    }

    private func list(_ request: Request, _ context: ControlContext, type: String) async throws -> Response {
        let program = try await self.data.program(of: request, context, type: type)
        let after = try RequestPath.after(of: request)
        guard let prefix = ActorAddress(program: program, type: type).dataKey?.key else { throw MapRoutes.longName }
        let transients = await self.data.survey(
            TransientSurvey.Request(program: program, type: type, showsStates: true)
        )
        guard transients.members.isEmpty else { return MapRoutes.response(Self.list(transients, program).text) }
        let store = try await self.data.copy()
        let document = try await BlockingThreads.shared.runIfActive {
            try Self.list(store, program, prefix: Array(prefix), after: after)
        }
        return MapRoutes.response(document.text)
    }

    /// Returns one page of the actors that have stored state.
    ///
    /// The first page also lists the longest mailboxes, whose actors may have no state yet.
    private static func list(
        _ store: DataStore,
        _ program: String,
        prefix: [UInt8],
        after: DataKey?
    ) throws -> JSONValue {
        let space = ActorAddress.space(of: program)
        let query = DataQuery.rows(space: space, prefix: prefix, after: after)
        let page = try DataStore.rows(from: store.reply(query.encoded))
        let actors = page.elements.map { key, row in
            JSONValue([
                "key": ActorAddress(key)?.key.map(ValueDocument.member),
                "state": (try? ActorRecord(row.value)).map { ValueDocument.member($0.state) } ?? .null,
                "mailboxSize": .count(store.extent(of: key).waitingCount),
                "letters": .count(store.extent(of: key).waitingCount),
            ])
        }
        var mailboxSizes: [JSONValue]?
        if after == nil {
            let mailboxes = store.extents(in: space).map { (queue: $0.queue, count: $0.extent.waitingCount) }
                .filter { $0.count > 0 && $0.queue.key.starts(with: prefix) }
            let longest = mailboxes.sorted { ($1.count, $0.queue) < ($0.count, $1.queue) }.prefix(self.shownMailboxes)
            mailboxSizes = longest.map { mailbox, count in
                let key = ActorAddress(mailbox)?.key.map(ValueDocument.member)
                return JSONValue(["key": key, "mailboxSize": .count(count), "letters": .count(count)])
            }
        }
        return JSONValue([
            "program": .string(program),
            "actors": .array(actors),
            "longest": mailboxSizes.map { .array($0) },
            "next": page.isLast ? nil : page.elements.last.map { .string(RequestPath.cursor(of: $0.key)) },
        ])
    }

    /// Returns a possibly partial list of the transient actors that nodes hold in memory.
    private static func list(_ survey: TransientSurvey, _ program: String) -> JSONValue {
        let actors = survey.members.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map { member in
            JSONValue([
                "key": member.key.isEmpty ? nil : ValueDocument.member(member.key),
                "state": member.state.isEmpty ? .null : ValueDocument.member(member.state),
                "mailboxSize": .count(member.messageCount),
                "letters": .count(member.messageCount),
            ])
        }
        return JSONValue([
            "program": .string(program), "actors": .array(actors), "hasMore": survey.isComplete ? nil : .boolean(true),
        ])
    }

    private func get(_ request: Request, _ context: ControlContext) async throws -> Response {
        let (address, key) = try await self.address(in: request, context)
        // The mailbox is read first, so that a message that is processed in between has left a state or a dead letter.
        let mailbox = try await self.data.extent(of: key)
        let row = try await self.data.row(key)
        let deadLetters = try await self.data.deadLetters(of: address.program) { $0 == address }
        let query = TransientSurvey.Request(
            program: address.program,
            type: address.type,
            key: address.key ?? [],
            showsStates: true
        )
        let member = row == nil ? await self.data.survey(query).members.first : nil
        guard row != nil || member != nil || mailbox.count > 0 || !deadLetters.isEmpty else {
            throw Problem(
                .notFound,
                "cannot find the actor \(address.type) of \(address.program): it has no state and no messages; "
                    + (address.key == nil
                        ? "add /KEY to the path unless it is a singleton"
                        : "no message has started an actor with this key, or the actor has stopped")
            )
        }
        let record = row.flatMap { try? ActorRecord($0.value) }
        let state = record?.state ?? member?.state ?? []
        var node = member.map { JSONValue.count($0.node) }
        if member == nil, let places = self.data.watch.places {
            let chosen = try await self.row(beside: key, in: ActorAddress.placeSpace(of: address.program))
            node = (chosen.flatMap { places.named(in: $0) } ?? places.owner(of: key.bucket)).map { .count($0.node) }
        }
        let copy = try await self.row(beside: key, in: ActorAddress.copySpace(of: address.program))
        let failures = deadLetters.prefix(Self.shownDeadLetters).map { _, message in
            JSONValue(["message": .encoded(MessageJSON.json(of: message.message)), "reason": .string(message.reason)])
        }
        let waitingCount: Int = mailbox.freeCount + mailbox.heldCount + (member?.messageCount ?? 0)
        let document = JSONValue([
            "program": .string(address.program),
            "type": .string(address.type),
            "key": address.key.map(ValueDocument.member),
            "state": state.isEmpty ? .null : ValueDocument.member(state),
            "version": .count(record?.version ?? 0),
            "node": node,
            "durable": member == nil ? nil : .boolean(false),
            "copy": copy.map { ValueDocument.member($0.value) },
            "mailboxSize": .count(waitingCount),
            "letters": .count(waitingCount),
            "scheduledMessages": .count(mailbox.delayedCount),
            "delayedLetters": .count(mailbox.delayedCount),
            "oldest": mailbox.first.map { .encoded(MessageJSON.json(of: $0.content)) },
            "deadLetters": .array(failures),
        ])
        return MapRoutes.response(document.text)
    }

    private func row(beside actor: DataKey, in space: String) async throws -> DataStore.Row? {
        guard let key = DataKey(space, actor.key) else { return nil }
        return try await self.data.row(key)
    }

    private static let shownDeadLetters = 20
    private static let shownMailboxes = 20

    // MARK: Messages

    private func send(_ request: Request, _ context: ControlContext) async throws -> Response {
        guard request.traceParent?.isSampled == true else { return try await self.send(request, context, Envelope()) }
        return try await self.recorder.traced(request, "POST /v1/actors") { span in
            try await self.send(request, context, Envelope(parent: span.traceContext))
        }
    }

    private func send(_ request: Request, _ context: ControlContext, _ envelope: Envelope) async throws -> Response {
        let (address, key) = try await self.address(in: request, context)
        try await self.types.check(address, in: self.data)
        let body = try await request.wholeBody(upTo: DataStore.valueBytesLimit)
        let wait = try RequestPath.wait(of: request)
        let delay = try RequestPath.span("delay", of: request) ?? 0
        let remembered = try await RememberedRequest(
            request,
            "actor",
            key,
            body: .value(body),
            span: delay,
            in: self.data
        )
        let number = wait.map { _ in remembered?.replyNumber ?? Int64.random(in: 0 ... .max) }
        let content = try ValueDocument.read(body, "the message") { value, arena in
            try MessageJSON.content(of: value, to: address, asking: number.map(Self.request), in: &arena)
        }
        let message = MailboxMessage.message(content, envelope).encoded
        let transaction = DataTransaction(operations: [.append(key, message, milliseconds: delay)])
        let note = number.map(String.init) ?? Self.noRequest
        // A retry reuses the request number stored by the first attempt, and waits for the reply to the original
        // message.
        guard
            case .done(let version, _, let first) = try await self.data.commit(
                transaction,
                for: remembered,
                reply: note
            )
        else { throw Problem.otherVersions }
        guard let wait, first != Self.noRequest, let asked = Int64(first) ?? remembered?.legacyNumber else {
            return MapRoutes.response("{\"version\":\(version)}", status: .accepted)
        }
        let query = Self.request(asked)
        let ticket = self.data.watch.begin(query.replyKey)
        defer { self.data.watch.end(ticket) }
        let reply = try await self.reply(to: query, ticket, milliseconds: wait, await context.presence())
        guard let reply else {
            throw Problem(
                .gatewayTimeout,
                "\(address.type) did not reply within \(TimeSpan.text(of: wait)); the message was delivered, and it "
                    + "may still reply later"
            )
        }
        // Keep the reply of an idempotent request, so that a retry with the same Idempotency-Key gets it too.
        if remembered == nil {
            _ = try await self.data.commit(DataTransaction(operations: [.remove(query.replyKey)]))
        }
        switch reply {
        case .value(let value): return MapRoutes.response(ValueDocument.json(of: value))
        case .failure(let reason): throw Problem(.unprocessableContent, reason)
        }
    }

    /// The placeholder stored in the idempotency record of a message that expects no reply.
    ///
    /// If a reply is expected, the request number is stored instead.
    private static let noRequest = "-"

    /// Returns the reply address for the given request number.
    ///
    /// All HTTP requests share one client ID.
    private static func request(_ number: Int64) -> ActorRequest { ActorRequest(client: -1, number: number) }

    /// Waits for the reply.
    ///
    /// Returns nil if it does not arrive in time or the client has disconnected.
    private func reply(
        to request: ActorRequest,
        _ ticket: DataWatch.Ticket,
        milliseconds: Int64,
        _ presence: ClientPresence
    ) async throws -> ActorReply? {
        let end = ContinuousClock.Instant.current + .milliseconds(milliseconds)
        while !presence.isGone {
            if let row = try await self.data.row(request.replyKey) { return try? ActorReply(row.value) }
            let left = Int64((end - .current) / .milliseconds(1))
            guard left > 0 else { return nil }
            await ticket.change(milliseconds: min(left, self.data.watch.pollMilliseconds))
        }
        return nil
    }

    // MARK: Parts of a request

    private func address(in request: Request, _ context: ControlContext) async throws -> (ActorAddress, DataKey) {
        let path = try RequestPath(request)
        let program = try await self.data.program(of: request, context, type: path.name)
        let address = ActorAddress(program: program, type: path.name, key: try path.key(of: request))
        guard let key = address.dataKey else { throw MapRoutes.longName }
        return (address, key)
    }
}
