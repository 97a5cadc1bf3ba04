import APIClient
import Foundation
import Testing

@testable import ControlAPI

/// Tests jobs that may run only on nodes with certain labels.
@Suite struct NodeLabelTests {
    private struct Job: Decodable {
        struct Progress: Decodable { let situation: String }

        let id: String
        let state: String
        let progress: Progress?
    }

    private static func job(_ response: ControlClient.Reply) throws -> Job {
        try JSONDecoder().decode(Job.self, from: Data(response.body))
    }

    @Test func `a job waits for a node with its labels, and can be cancelled while waiting`() async throws {
        let (waiting, cancelled) = try await askingNode { client in
            let body = Array(#"{"source": "(println 7)", "on": ["gpu=yes"]}"#.utf8)
            let id = try Self.job(client.send(.post, "/v1/jobs", body: body)).id
            // The job's manager polls several times per second.
            var job = try Self.job(client.send(.get, "/v1/jobs/\(id)?wait=1s"))
            while job.progress == nil, job.state == "submitted" {
                job = try Self.job(client.send(.get, "/v1/jobs/\(id)?wait=1s"))
            }
            _ = try client.send(.delete, "/v1/jobs/\(id)")
            return (job, try Self.job(client.send(.get, "/v1/jobs/\(id)?wait=20s")))
        }

        #expect(waiting.state == "submitted")
        #expect(waiting.progress?.situation == "is waiting for a node with gpu=yes")
        #expect(cancelled.state == "cancelled")
    }

    @Test func `an invalid label is refused`() async throws {
        let status = try await askingNode { client in
            try client.send(.post, "/v1/jobs", body: Array(#"{"source": "7", "on": ["gpu"]}"#.utf8)).status
        }

        #expect(status == 400)
    }
}
