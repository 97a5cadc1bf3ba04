internal import APIClient
internal import ClusterService
internal import FoundationEssentials
internal import Platform
internal import QueryExecution
internal import Synchronization
internal import WireFormat

/// A session in the SQL process of a node, which is closed when this object is released.
final class NodeSession: Sendable {
    /// An error that the node has reported, or a failure to reach it.
    struct Problem: Error, Decodable {
        let detail: String
        var status: Int?
        var hint: String?
        var code: String?
        var sqlstate: String?
        var position: Int?
        var length: Int?
    }

    /// The time limit of a statement, which is long because a view may take days to build.
    private static let statementSeconds: Int64 = 30 * 86_400

    private let client: ControlClient
    private let id: String

    init(_ client: ControlClient, variables: [String: String]) throws(Problem) {
        let request = JSONValue([
            "variables": .object(variables.map { JSONValue.Member($0.key, .string($0.value)) }),
            "settings": JSONValue(["dialect": .string("weir")]),
        ])
        let reply = try Self.check { try client.send(.post, "/v1/sql/sessions", body: Array(request.text.utf8)) }
        self.client = client
        self.id = (try? JSONDecoder().decode([String: String].self, from: Data(reply.body)))?["id"] ?? ""
    }

    deinit { _ = try? self.client.send(.delete, "/v1/sql/sessions/\(self.id)", seconds: 3) }

    private static func check(_ send: () throws -> ControlClient.Reply) throws(Problem) -> ControlClient.Reply {
        let reply: ControlClient.Reply
        do { reply = try send() } catch ClusterError.unknownOutcome {
            throw Problem(
                detail: "the connection to the node ended, so the statement's outcome is unknown or incomplete"
            )
        } catch {
            throw Problem(detail: "\(error)")
        }
        guard reply.status != 200 else { return reply }
        throw (try? JSONDecoder().decode(Problem.self, from: Data(reply.body)))
            ?? Problem(detail: "the node responded with status \(reply.status)")
    }

    /// Runs one statement and prints its result, and returns false if standard output has failed.
    func run(_ bytes: [UInt8], in shell: SQLShell, cancellation: QueryCancellation) throws(Problem) -> Bool {
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw Problem(detail: "the text is not UTF-8")
        }
        let (console, layout) = (shell.console, shell.format == .table ? shell.output : nil)
        let request = JSONValue([
            "sql": .string(text), "session": .string(self.id),
            "format": .string(shell.format == .json ? "jsonl" : shell.format.rawValue),
            "limit": layout?.rowLimit.map { .count($0) }, "width": layout?.widthLimit.map { .count(max($0, 1)) },
        ])
        let (isDone, isWritable, pause) = (Flag(false), Flag(true), Wakeup())
        // The cancellation is repeated, because it may reach the node before the statement.
        let watch = try? PinnedThreads(count: 1, name: "weir-cancel", isPinned: false) { _ in
            while !isDone.value {
                if cancellation.isCancelled { _ = try? self.client.send(.post, "/v1/sql/sessions/\(self.id)/cancel") }
                pause.wait(milliseconds: 100)
            }
        }
        defer {
            isDone.value = true
            pause.signal()
            extendLifetime(watch)
        }
        _ = try Self.check {
            let reply = try self.client.send(
                .post,
                "/v1/sql",
                body: Array(request.text.utf8),
                seconds: Self.statementSeconds
            ) {
                if isWritable.value, !cancellation.isCancelled { isWritable.value = console.writeResults($0) }
            }
            for notice in reply.notices { console.note("warning: \(notice)") }
            return reply
        }
        return isWritable.value
    }
}

extension NodeSession {
    /// Runs a statement whose columns are texts, and returns its rows by column name.
    func rows(of text: String) throws(Problem) -> [[String: String]] {
        struct Document: Decodable { let rows: [[String: String]] }
        let request = JSONValue(["sql": .string(text), "session": .string(self.id), "format": .string("json")])
        let reply = try Self.check { try self.client.send(.post, "/v1/sql", body: Array(request.text.utf8)) }
        guard let document = try? JSONDecoder().decode(Document.self, from: Data(reply.body)) else {
            throw Problem(detail: "the node's reply is malformed")
        }
        return document.rows
    }
}

private final class Flag: Sendable {
    private let storage: Atomic<Bool>

    init(_ value: Bool) { self.storage = Atomic(value) }

    var value: Bool {
        get { self.storage.load(ordering: .acquiring) }
        set { self.storage.store(newValue, ordering: .releasing) }
    }
}
