import APIClient
import Foundation
import Platform
import Testing

@testable import ControlAPI

/// Tests the routes that the dashboard uses in addition to those for jobs and nodes.
@Suite struct MetricRoutesTests {
    private struct Job: Decodable { let id: String }

    private struct Program: Decodable {
        let source: String
        let name: String
        let args: [String: String]
        let secrets: [String]
    }

    private struct Loads: Decodable {
        struct Node: Decodable {
            struct Load: Decodable {
                let workers: Int
                let slots: Int
                let processors: Int
            }

            let node: Int
            let load: Load
        }

        let nodes: [Node]
    }

    @Test func `a job's program can be retrieved without the values of its secrets`() async throws {
        let source = #"(println (param "greeting")) (define x (param "api-token"))"#
        let body = try JSONSerialization.data(withJSONObject: [
            "source": source, "name": "greet.fl", "args": ["greeting": "hello", "api-token": "abc"],
        ])

        let program = try await askingNode { client in
            let reply = try client.send(.post, "/v1/jobs", body: Array(body))
            let job = try JSONDecoder().decode(Job.self, from: Data(reply.body))
            let text = try client.send(.get, "/v1/jobs/\(job.id)/program").body
            #expect(!String(decoding: text, as: UTF8.self).contains("abc"))
            return try JSONDecoder().decode(Program.self, from: Data(text))
        }

        #expect(program.source == source)
        #expect(program.name == "greet.fl")
        #expect(program.args == ["greeting": "hello"])
        #expect(program.secrets == ["api-token"])
    }

    @Test func `a node reports its load and its capacity`() async throws {
        let loads = try await askingNode { client in
            let pause = Wakeup()
            while true {
                let loads = try JSONDecoder().decode(Loads.self, from: Data(client.send(.get, "/v1/load").body))
                // The node becomes leader before it is notified that it runs workers.
                if !loads.nodes.isEmpty { return loads }
                pause.wait(milliseconds: 10)
            }
        }

        #expect(loads.nodes.map(\.node) == [1])
        #expect(loads.nodes.map(\.load.workers) == [0])
        #expect(loads.nodes.allSatisfy { $0.load.slots > 0 && $0.load.processors > 0 })
    }
}
