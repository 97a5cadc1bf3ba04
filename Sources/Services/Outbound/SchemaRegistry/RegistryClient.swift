internal import Columns
internal import ConnectorKit
internal import Dispatch
internal import HTTPCalls
internal import HTTPCore
internal import Locks
internal import Platform
internal import RecordCodecs
internal import TableKit
internal import WireFormat

/// A client of a schema registry with Confluent's API, which caches the responses.
///
/// A lookup never blocks: it throws an error that `isPending` until its response has arrived, and the caller repeats
/// it. Only lookups send requests, so a job that has ended leaves no retries behind. Isolation: any thread.
final class RegistryClient: Sendable {
    typealias Wake = @Sendable () -> Void

    /// A registered schema.
    struct Document {
        let id: Int?
        /// `AVRO`, `PROTOBUF` or `JSON`.
        let type: String
        /// The referenced schemas, each after those that it uses, and then the schema itself.
        let texts: [String]
    }

    private struct Entry {
        var result: Result<JSONValue, QueryError> = .failure(.pending(""))
        /// The time from which the next lookup sends a request, or nil during a request and after a success.
        var due: ContinuousClock.Instant? = .now
        var failureCount = 0
        var wakes: [Wake] = []
    }

    /// The maximum number of cached responses or schemas, at which the cache is emptied.
    static let cacheLimit = 20_000

    /// The maximum number of schemas that one schema may refer to, beyond which it is refused.
    private static let referenceLimit = 500

    /// The maximum number of callers that a response wakes; the others find it when they poll.
    private static let wakeLimit = 64

    /// The number of requests after which an ID is unknown, because a replica of the registry may lag.
    private static let unknownAttemptLimit = 4
    private static let backoffMillisecondsLimit: Int64 = 5_000
    private static let refusalLifetime = Duration.seconds(300)

    /// The time after which ``waiting(_:)`` throws a transient error, if its caller cannot be cancelled.
    private static let waitLimit = Duration.seconds(60)

    static let descriptorAdvice = "remove the option registry, and set the option schema to a descriptor set"

    private let subject: String
    private let bases: [OutboundURL]
    private let isRestricted: Bool
    private let warn: @Sendable (String) -> Void
    private let entries = Mutex<[[String]: Entry]>([:])

    /// Creates a client, or returns nil if the options name no registry.
    init?(_ message: MessageContext, _ context: ConnectorContext, subject: String) throws(QueryError) {
        guard let list = message.settings.text("registry") else { return nil }
        self.subject = subject
        let login = ["user", "password"].map {
            message.settings.text("registry-\($0)") ?? context.defaults["registry.\($0)"]
        }
        self.bases = try list.split(separator: ",", omittingEmptySubsequences: false).map {
            text throws(QueryError) -> OutboundURL in
            do throws(InvalidRequest) {
                let url = try OutboundURL(text.filter { $0 != " " })
                let own = url.credentials?.split(
                    separator: UInt8(ascii: ":"),
                    maxSplits: 1,
                    omittingEmptySubsequences: false
                )
                guard login[0] != nil || own != nil else { return url }
                let parts = (0..<2).map { (index: Int) -> String in
                    if let given = own?[index], !given.isEmpty { return URLEncoding.encodeField(given) }
                    return URLEncoding.encodeField((login[index] ?? "").utf8)
                }
                return try OutboundURL(
                    "\(url.origin.isSecure ? "https" : "http")://\(parts[0]):\(parts[1])@\(url.origin.authority)\(url.target)"
                )
            } catch {
                throw QueryError("option-value", "the option registry is invalid: \(error)")
            }
        }
        (self.isRestricted, self.warn) = (context.isRestricted, message.warn)
    }

    static func path(ofSubject subject: String) -> String { "/subjects/" + URLEncoding.encodeField(subject.utf8) }

    /// Returns the prefix of a subject that names its context, such as `:.eu:`, or nil if it has none.
    private static func context(of subject: String) -> Substring? {
        subject.hasPrefix(":.") ? subject.dropFirst().firstIndex(of: ":").map { subject[...$0] } : nil
    }

    /// Returns one schema, by its ID or as a version of `subject`.
    private func version(
        at path: String,
        of subject: String,
        isCompiled: Bool,
        wake: @escaping Wake
    ) throws(QueryError) -> JSONValue {
        var query = isCompiled ? ["format=serialized"] : []
        let isInSubject = path.hasPrefix("/subjects/")
        if isInSubject, !path.hasSuffix("/latest") { query.append("deleted=true") }
        // Each context numbers its own schemas.
        if !isInSubject, Self.context(of: subject) != nil {
            query.append("subject=" + URLEncoding.encodeField(subject.utf8))
        }
        let found = try self.response(to: path + (query.isEmpty ? "" : "?") + query.joined(separator: "&"), wake: wake)
        // Karapace compiles a schema only if it is requested by its ID.
        guard isCompiled, isInSubject, found[member: "schema"]?.stringValue?.contains(" " as Character) == true,
            let id = found[member: "id"]?.integerValue
        else { return found }
        return try self.version(at: "/schemas/ids/\(id)", of: subject, isCompiled: true, wake: wake)
    }

    /// Returns the schema at a path, with those that it refers to.
    func document(at path: String, isCompiled: Bool, wake: @escaping Wake) throws(QueryError) -> Document {
        let main = try self.version(at: path, of: self.subject, isCompiled: isCompiled, wake: wake)
        var (texts, seen) = ([String](), Set<String>())
        func add(_ response: JSONValue, of parent: String) throws(QueryError) {
            for reference in response[member: "references"]?.arrayElements ?? [] {
                var subject = reference[member: "subject"]?.stringValue ?? ""
                if Self.context(of: subject) == nil, let context = Self.context(of: parent) {
                    subject = context + subject
                }
                let path =
                    "\(Self.path(ofSubject: subject))/versions/\(reference[member: "version"]?.integerValue ?? -1)"
                guard seen.insert(path).inserted else { continue }
                guard seen.count <= Self.referenceLimit else {
                    throw QueryError("registry", "a schema has more than \(Self.referenceLimit) references")
                }
                do {
                    try add(self.version(at: path, of: subject, isCompiled: isCompiled, wake: wake), of: subject)
                } catch {
                    throw error.isUnknownSchema ? QueryError("registry", error.message) : error
                }
            }
            guard let text = response[member: "schema"]?.stringValue else {
                throw QueryError("registry", "the schema registry sent no schema for \(path)")
            }
            texts.append(text)
        }
        try add(main, of: self.subject)
        return Document(
            id: main[member: "id"]?.integerValue,
            type: main[member: "schemaType"]?.stringValue ?? "AVRO",
            texts: texts
        )
    }

    /// Returns the response to a GET request, or to an idempotent POST request if there is a body.
    func response(to path: String, body: String = "", wake: @escaping Wake) throws(QueryError) -> JSONValue {
        let (entry, isDue) = self.entries.withLock { entries in
            if entries.count >= Self.cacheLimit { entries = [:] }
            var entry = entries[[path, body]] ?? Entry()
            let isDue = entry.due.map { $0 <= .now } ?? false
            if isDue { entry.due = nil }
            if case .failure(let error) = entry.result, error.isPending || isDue {
                if !error.isPending { entry.result = .failure(.pending("")) }
                if entry.wakes.count < Self.wakeLimit { entry.wakes.append(wake) }
            }
            entries[[path, body]] = entry
            return (entry, isDue)
        }
        if isDue { try self.send(path, body: body, attempt: entry.failureCount) }
        return try entry.result.get()
    }

    private func send(_ path: String, body: String, attempt: Int) throws(QueryError) {
        let (base, client) = (
            self.bases[attempt % self.bases.count], self.isRestricted ? OutboundClient.restricted : .shared
        )
        guard let url = try? base.resolving(base.target.split(separator: "/").map { "/\($0)" }.joined() + path) else {
            throw QueryError("registry", "the name of a subject is too long")
        }
        var request = OutboundRequest(method: body.isEmpty ? "GET" : "POST", url: url)
        (request.timeoutMilliseconds, request.preservesMethod) = (10_000, true)
        if !body.isEmpty {
            request.body = Array(body.utf8)
            request.headers = [OutboundHeader(unchecked: "content-type", "application/vnd.schemaregistry.v1+json")]
        }
        client.send(request) { outcome in
            var next = Entry(
                result: Self.result(of: outcome, path: path, attempt: attempt),
                due: nil,
                failureCount: attempt + 1
            )
            var delay: Int64 = 0
            if case .failure(let error) = next.result {
                if error.isPending { delay = min(100 << min(attempt, 10), Self.backoffMillisecondsLimit) }
                next.due = ContinuousClock.now + (error.isPending ? .milliseconds(delay) : Self.refusalLifetime)
            }
            let wakes = self.entries.withLock { $0.updateValue(next, forKey: [path, body])?.wakes ?? [] }
            _ = client.schedule(afterMilliseconds: delay) { for wake in wakes { wake() } }
        }
    }

    private static func result(
        of outcome: Result<OutboundResponse, OutboundError>,
        path: String,
        attempt: Int
    ) -> Result<JSONValue, QueryError> {
        let response: OutboundResponse
        do { response = try outcome.get() } catch {
            guard !error.isTransient else { return .failure(.pending("waiting for the schema registry: \(error)")) }
            return .failure(QueryError("registry", "cannot use the schema registry: \(error)"))
        }
        let json = try? JSONValue(parsing: response.body)
        if response.isSuccess, let json { return .success(json) }
        let detail =
            json?[member: "message"]?.stringValue.map { ": " + JSONValue.string(String($0.prefix(1_000))).text } ?? ""
        let text =
            "the schema registry \(response.origin) returned \(response.status) for \(path.prefix { $0 != "?" })\(detail)"
        switch response.status {
        case 404 where (40_401...40_499).contains(json?[member: "error_code"]?.integerValue ?? 0):
            let isFinal = !path.hasPrefix("/schemas/") || attempt + 1 >= Self.unknownAttemptLimit
            return .failure(isFinal ? QueryError("unknown-schema", text) : .pending(""))
        case 500 where path.drop(while: { $0 != "?" }).hasPrefix("?format=serialized"):
            return .failure(
                .pending(
                    "waiting, because \(text); if the registry cannot compile a schema with imports, \(Self.descriptorAdvice)"
                )
            )
        // A proxy may answer with its own page while the registry is down.
        case 404 where json == nil, 200..<300, 408, 429, 500...: return .failure(.pending("waiting, because \(text)"))
        case 401, 403:
            return .failure(
                QueryError(
                    "registry",
                    text,
                    help: "check -D registry.user and -D registry.password@FILE, and the user's permissions"
                )
            )
        case 409:
            let help =
                "make the columns compatible with the subject, set the option schema, or set register to false to use its latest schema"
            return .failure(QueryError("registry", text, help: help))
        default: return .failure(QueryError("registry", text))
        }
    }

    /// Repeats lookups until they are no longer pending, blocking the calling thread.
    func waiting<Value>(_ lookup: (@escaping Wake) throws(QueryError) -> Value) throws(QueryError) -> Value {
        let caller = ConnectorCaller.current
        let (signal, start) = (DispatchSemaphore(value: 0), ContinuousClock.now)
        let limit = caller == nil ? Self.waitLimit : caller?.outageLimit
        var reported = ""
        while true {
            do { return try lookup { signal.signal() } } catch {
                guard error.isPending else { throw error }
                guard caller?.isCancelled() != true else { throw QueryError.cancelled }
                if let limit, ContinuousClock.now - start >= limit {
                    let message =
                        "the schema registry \(self.bases[0].origin) was unavailable for \(limit.components.seconds) seconds"
                    throw QueryError("registry", message, help: "check the option registry", cause: .transient)
                }
                if !error.message.isEmpty, error.message != reported { (caller?.warn ?? self.warn)(error.message) }
                reported = error.message
                if !reported.isEmpty { RetryBoard.current.report(reported) }
                _ = signal.wait(timeout: .now() + .milliseconds(250))
            }
        }
    }
}

extension QueryError {
    /// Returns the error of a lookup that must be repeated; `reason` is empty unless a request has failed.
    static func pending(_ reason: String) -> QueryError { QueryError("pending", reason, cause: .transient) }

    var isPending: Bool { self.code == "pending" }
    var isUnknownSchema: Bool { self.code == "unknown-schema" }
}
