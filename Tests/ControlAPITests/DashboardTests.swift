import APIClient
import Foundation
import Testing

@testable import ControlAPI

/// Tests the dashboard that a node serves to browsers.
@Suite struct DashboardTests {
    /// Returns the quoted strings that follow each occurrence of `word`.
    private static func names(after word: String, in text: String) -> [String] {
        text.components(separatedBy: word + "\"").dropFirst().map { String($0.prefix { $0 != "\"" }) }
    }

    @Test func `every file that the page references exists`() async throws {
        let (count, missing) = try await askingNode { client in
            var waiting = ["/"]
            var known: Set<String> = ["/"]
            var missing: [String] = []
            while let path = waiting.popLast() {
                let reply = try client.send(.get, path)
                if reply.status != 200 { missing.append(path) }
                let text = String(decoding: reply.body, as: UTF8.self)
                let names = ["href=", "src=", "from "].flatMap { Self.names(after: $0, in: text) }
                let files = names.filter { $0.hasSuffix(".js") || $0.hasSuffix(".css") }
                for file in files.map({ "/" + $0.trimmingPrefix("./").trimmingPrefix("/") })
                where known.insert(file).inserted { waiting.append(file) }
            }
            return (known.count, missing)
        }

        #expect(missing == [])
        #expect(count == DashboardRoutes.paths.count - 1, "all but the icon are referred to")
    }

    @Test func `a node that listens on loopback refuses other host names`() async throws {
        let statuses = try await askingNode { client in
            try ["evil.example:8401", "localhost:8401", "[::1]:8401", "127.0.0.1"].map { host in
                try client.send(.get, "/v1/nodes", headers: [("Host", host)]).status
            }
        }

        #expect(statuses == [403, 200, 200, 200])
    }

    @Test func `cross-origin requests are refused`() async throws {
        let statuses = try await askingNode { client in
            try ["http://evil.example", "null", "http://\(client.server)"].map { origin in
                try client.send(.post, "/v1/jobs", body: Array("{}".utf8), headers: [("Origin", origin)]).status
            }
        }

        #expect(statuses == [403, 403, 400])
    }
}
