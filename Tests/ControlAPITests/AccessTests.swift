import APIClient
import Foundation
import Locks
import Testing

@testable import ControlAPI

/// Tests access control and the audit log.
@Suite struct AccessTests {
    private static let token = "0123456789abcdef"

    private static func access(
        _ tokens: String,
        log: @escaping @Sendable (String) -> Void = { _ in }
    ) throws -> ControlAccess {
        let path = FileManager.default.temporaryDirectory.path + "/weir-tokens-\(UUID().uuidString)"
        try tokens.write(toFile: path, atomically: false, encoding: .utf8)
        defer { try? FileManager.default.removeItem(atPath: path) }  // A leftover temporary file is harmless.
        var access = ControlAccess()
        // The file is removed after it was read, which the node reports.
        access.log = { if !$0.contains(path) { log($0) } }
        try access.readTokens(path)
        return access
    }

    @Test(arguments: ["", "# only a comment, which is long\n", "short\n"])
    func `a file with no tokens or a short token is refused`(text: String) {
        #expect(throws: ControlAccessError.self) { try Self.access(text) }
    }

    @Test func `the Bearer scheme is case-insensitive, and other credentials get 401`() async throws {
        let statuses = try await askingNode(try Self.access(Self.token)) { client in
            try ["bearer \(Self.token)", "BEARER  \(Self.token)", "Basic \(Self.token)", "Bearer other"].map {
                try client.send(.get, "/v1/nodes", headers: [("Authorization", $0)]).status
            }
        }

        #expect(statuses == [200, 200, 401, 401])
    }

    @Test func `a node without tokens accepts only its own host names`() async throws {
        var access = ControlAccess()
        access.hosts = ["weir.example.org:8443"]

        let statuses = try await askingNode(access) { client in
            try ["127.0.0.9:1", "localhost", "weir.example.org", "evil.example:8401"].map {
                try client.send(.get, "/v1/nodes", headers: [("Host", $0)]).status
            }
        }

        #expect(statuses == [200, 200, 200, 403])
    }

    @Test func `the node's own pages can reach it through a proxy with another host name`() async throws {
        var access = ControlAccess()
        access.hosts = ["weir.example.org"]

        let statuses = try await askingNode(access) { client in
            try [
                ("https://weir.example.org", nil), ("https://other.example.org", "same-origin"),
                ("https://other.example.org", "same-site"), ("https://other.example.org", nil),
            ].map { (origin: String, site: String?) in
                let headers = [("Origin", origin)] + (site.map { [("Sec-Fetch-Site", $0)] } ?? [])
                return try client.send(.get, "/v1/nodes", headers: headers.map { ($0.0, $0.1) }).status
            }
        }

        #expect(statuses == [200, 200, 403, 403])
    }

    @Test func `an unsupported method gets 405 with the allowed methods`() async throws {
        let replies = try await askingNode { client in
            let requests = [(ControlClient.Method.delete, "/v1/nodes"), (.put, "/v1/jobs/job-1"), (.get, "/v2")]
            return try requests.map { try client.send($0.0, $0.1) }
        }

        #expect(replies.map(\.status) == [405, 405, 404])
        #expect(String(decoding: replies[1].body, as: UTF8.self).contains("DELETE, GET, HEAD"))
    }

    // MARK: The log

    @Test func `the log records who made a change and who was refused`() async throws {
        let lines = LogLines()
        let access = try Self.access("\(Self.token) # alice", log: { lines.add($0) })

        let place = try await askingNode(access, token: Self.token) { client in
            let job = try client.send(.post, "/v1/jobs", body: Array(#"{"source": "7"}"#.utf8))
            _ = try client.send(.get, "/v1/jobs")
            _ = try ControlClient(server: client.server).send(.delete, "/v1/jobs/job-1?x=%1B")
            return String(decoding: job.body, as: UTF8.self).split(separator: "\"").first { $0.hasPrefix("job-") } ?? ""
        }

        #expect(
            lines.all == [
                "POST /v1/jobs from 127.0.0.1 with the token 'alice': 202, /v1/jobs/\(place)",
                "refused DELETE /v1/jobs/job-1?x=%1B from 127.0.0.1: 401",
            ]
        )
    }

    @Test func `untrusted text is escaped and truncated in a log line`() {
        #expect(AuditLog.plain("a\u{1B}[31m\nb\\ü") == #"a\u{1b}[31m\u{a}b\u{5c}\u{fc}"#)
        #expect(AuditLog.plain(String(repeating: "a", count: 201)).count == 201)
    }

    @Test func `log lines beyond the budget are counted and dropped`() {
        var budget = LineBudget(count: 2, interval: .seconds(1))

        let now = (0..<4).map { _ in budget.take(at: .seconds(5)) }
        let later = (0..<2).map { _ in budget.take(at: .milliseconds(6_500)) }

        #expect(now == [0, 0, nil, nil])
        #expect(later == [2, nil])
    }
}

private final class LogLines: Sendable {
    private let lines = Mutex<[String]>([])

    var all: [String] { self.lines.withLock { $0 } }

    func add(_ line: String) { self.lines.withLock { $0.append(line) } }
}
