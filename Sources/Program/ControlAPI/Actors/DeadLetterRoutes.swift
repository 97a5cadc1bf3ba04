import APIClient
import ActorService
import ActorsCore
import DataCore
import Engine
import HTTPTypes
import Hummingbird
import ProgramRuntime
import WireFormat

/// The routes for dead letters, optionally filtered by `type` and `key`.
///
/// | Request | Effect |
/// | --- | --- |
/// | `GET /v1/dead-letters` | returns their number, and the newest ones with their reasons |
/// | `POST /v1/dead-letters` | resends them |
struct DeadLetterRoutes {
    let data: DataAccess

    private static let shownDeadLetters = 100

    /// The maximum number of dead letters that one transaction resends.
    ///
    /// `resendBytesLimit` limits their total size.
    private static let resendCountLimit = 500
    private static let resendBytesLimit = 1 << 20

    func add(to router: Router<ControlContext>) {
        router.get("/v1/dead-letters") { request, context in try await self.list(request, context) }
        router.post("/v1/dead-letters") { request, context in try await self.sendAgain(request, context) }
    }

    private func list(_ request: Request, _ context: ControlContext) async throws -> Response {
        let deadLetters = try await self.deadLetters(of: request, context)
        let shown = deadLetters.prefix(Self.shownDeadLetters).map { _, message in
            JSONValue([
                "type": .string(message.actor.type),
                "key": message.actor.key.map(ValueDocument.member),
                "message": .encoded(MessageJSON.json(of: message.message)),
                "reason": .string(message.reason),
            ])
        }
        let document = JSONValue(["count": .count(deadLetters.count), "deadLetters": .array(shown)])
        return MapRoutes.response(document.text)
    }

    private func sendAgain(_ request: Request, _ context: ControlContext) async throws -> Response {
        var sentCount = 0
        var left = try await self.deadLetters(of: request, context)
        while !left.isEmpty {
            var transaction = DataTransaction(operations: [])
            var byteCount = 0
            while transaction.reads.count < Self.resendCountLimit, byteCount < Self.resendBytesLimit,
                let (read, message) = left.popLast()
            {
                guard let mailbox = message.actor.dataKey else { continue }
                transaction.reads.append(read)
                transaction.operations += [.remove(read.key), .append(mailbox, message.message, milliseconds: 0)]
                byteCount += message.message.count
            }
            // A conflict means that another client is resending these messages. Stop, so that later messages do not
            // overtake them.
            guard case .done = try await self.data.commit(transaction, for: nil) else { break }
            sentCount += transaction.reads.count
        }
        return try .json(RedeliveryDocument(sent: sentCount))
    }

    private func deadLetters(
        of request: Request,
        _ context: ControlContext
    ) async throws -> [(DataTransaction.Read, DeadLetter)] {
        let type = request.uri.queryParameters.get("type")
        let key = try request.uri.queryParameters.get("key").map {
            try ValueDocument.read(Array($0.utf8), "the key") { value, _ in try ValueDocument.encodedKey(value) }
        }
        let program = try await self.data.program(of: request, context, type: type)
        return try await self.data.deadLetters(of: program) { actor in
            type.map { $0 == actor.type } ?? true && key.map { $0 == actor.key } ?? true
        }
    }
}

extension DataAccess {
    /// Returns the dead letters of the matching actors, newest first, each with the key and version of its row.
    func deadLetters(
        of program: String,
        _ isMeant: (ActorAddress) -> Bool
    ) async throws -> [(DataTransaction.Read, DeadLetter)] {
        var found: [(DataTransaction.Read, DeadLetter)] = []
        var last: DataKey?
        while true {
            let page = try await self.rows(of: DeadLetter.space(of: program), prefix: [], after: last)
            for (key, row) in page.elements {
                guard let message = DeadLetter(row.value), isMeant(message.actor) else { continue }
                found.append((DataTransaction.Read(key, version: row.version), message))
            }
            last = page.elements.last?.key
            guard !page.isLast, last != nil else { return found.sorted { $0.0.key > $1.0.key } }
        }
    }

    /// Returns the program that a request refers to.
    ///
    /// It is taken from the token's scope or from the query string. Failing that, it is the only program with actors of
    /// the given type.
    func program(of request: Request, _ context: ControlContext, type: String?) async throws -> String {
        if let name = context.program(namedIn: request) { return name }
        var programs: ActorPrograms
        if let store = await self.known {
            programs = ActorSurvey.programs(with: type, in: store)
            // This node's replica may not yet contain a program that was just registered.
            if programs.matching.count != 1 {
                let current = try await self.copy()
                programs = ActorSurvey.programs(with: type, in: current)
                // For reads, the program may be inferred from queued messages. This is never done when sending a
                // message.
                if let type, programs.matching.isEmpty, request.method != .post {
                    programs.matching = ActorSurvey.programs(withMessagesFor: type, in: current)
                }
            }
        } else {
            programs = try await self.runningPrograms(with: type)
        }
        let candidates = programs.candidates
        guard candidates.count == 1 else {
            let names =
                candidates.isEmpty
                ? "no program has actors yet" : "the candidates are \(candidates.joined(separator: ", "))"
            throw Problem(
                .badRequest,
                "cannot determine which program the request is for; add program=NAME to the query; \(names)"
            )
        }
        return candidates[0]
    }

    /// Returns the candidate programs if this node has no replica of the store.
    ///
    /// Only programs with a running job are found.
    private func runningPrograms(with type: String?) async throws -> ActorPrograms {
        let rows = try await self.rows(of: ActorProgram.space, prefix: [], after: nil).elements
        let matching = rows.filter { _, row in
            type == nil || (try? ActorProgram(row.value))?.outlines.contains { $0.name == type } == true
        }
        return ActorPrograms(
            all: rows.map { String(decoding: $0.key.key, as: UTF8.self) }.sorted(),
            matching: matching.map { String(decoding: $0.key.key, as: UTF8.self) }.sorted()
        )
    }
}
