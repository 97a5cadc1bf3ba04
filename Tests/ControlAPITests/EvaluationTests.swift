import APIClient
import ClusterService
import Foundation
import Testing

@testable import ControlAPI

@Suite struct EvaluationTests {
    private struct Answer: Decodable {
        struct Result: Decodable {
            let lines: [String]
            let failure: String?
        }

        let state: String
        let result: Result
    }

    private static func evaluate(_ source: String) async throws -> Answer {
        try await askingNode { client in
            let body = try JSONEncoder().encode(["source": source])
            let answer = try client.send(.post, "/v1/eval", body: Array(body), seconds: 90)
            #expect(answer.status == 200)
            return try JSONDecoder().decode(Answer.self, from: Data(answer.body))
        }
    }

    @Test func `a program's values and what it prints are the answer`() async throws {
        let answer = try await Self.evaluate(#"(define x 6) (println "six") (* x 7) (cluster:node-count)"#)

        #expect(answer.state == "finished")
        #expect(answer.result.lines == ["six", "42", "1"])
    }

    @Test func `a program that fails says why`() async throws {
        let answer = try await Self.evaluate("(/ 1 0)")

        #expect(answer.state == "failed")
        #expect(answer.result.failure?.contains("zero") == true)
    }
}
