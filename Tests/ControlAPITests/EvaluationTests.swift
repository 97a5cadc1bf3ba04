import APIClient
import ClusterService
import Foundation
import Testing

@testable import ControlAPI

@Suite struct EvaluationTests {
    private struct Reply: Decodable {
        struct Result: Decodable {
            let lines: [String]
            let failure: String?
        }

        let state: String
        let result: Result
    }

    private static func evaluate(_ source: String) async throws -> Reply {
        try await askingNode { client in
            let body = try JSONEncoder().encode(["source": source])
            let reply = try client.send(.post, "/v1/eval", body: Array(body), seconds: 90)
            #expect(reply.status == 200)
            return try JSONDecoder().decode(Reply.self, from: Data(reply.body))
        }
    }

    @Test func `the response contains a program's values and printed output`() async throws {
        let reply = try await Self.evaluate(#"(define x 6) (println "six") (* x 7) (cluster:node-count)"#)

        #expect(reply.state == "finished")
        #expect(reply.result.lines == ["six", "42", "1"])
    }

    @Test func `a program that fails reports the reason`() async throws {
        let reply = try await Self.evaluate("(/ 1 0)")

        #expect(reply.state == "failed")
        #expect(reply.result.failure?.contains("zero") == true)
    }
}
