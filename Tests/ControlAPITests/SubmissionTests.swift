import APIClient
import Foundation
import Platform
import Testing

@testable import ControlAPI

/// Tests `POST /v1/jobs` and waiting for a job's result.
@Suite struct SubmissionTests {
    private struct Job: Decodable { let id: String }

    private static func submit(_ body: String, key: String, to client: ControlClient) throws -> [String] {
        let reply = try client.send(.post, "/v1/jobs", body: Array(body.utf8), headers: [("Idempotency-Key", key)])
        let job = try? JSONDecoder().decode(Job.self, from: Data(reply.body))  // An error response contains no job.
        return ["\(reply.status)", job?.id ?? ""]
    }

    @Test func `a repeated submission returns the same job, regardless of JSON formatting`() async throws {
        let replies = try await askingNode { client in
            [
                try Self.submit(#"{"source": "(println 7)", "name": "a.fl"}"#, key: "k", to: client),
                try Self.submit(#"{"name":"a.fl","args":null,"source":"(println\u00207)"}"#, key: "k", to: client),
                try Self.submit(#"{"source": "(println 8)", "name": "a.fl"}"#, key: "k", to: client),
            ]
        }

        #expect(replies[0][0] == "202")
        #expect(replies[1] == replies[0])
        #expect(replies[2][0] == "422")
    }

    @Test func `a parameter cannot override the internal attributes of a job`() async throws {
        let replies = try await askingNode { client in
            try ["weir.outputs", "weir.mine", "weir.traceparent"].map { name in
                let trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
                let body = #"{"source": "(println 7)", "args": {"\#(name)": "\#(trace)"}}"#
                return try client.send(
                    .post,
                    "/v1/jobs",
                    body: Array(body.utf8),
                    headers: name == "weir.traceparent" ? [("traceparent", trace)] : []
                )
            }
        }

        #expect(replies.map(\.status) == [400, 202, 202])
        #expect(String(decoding: replies[0].body, as: UTF8.self).contains("weir.outputs"))
    }

    /// Many threads compute for much longer than the timeout of the other requests.
    @Test func `long-running programs do not block other requests`() async throws {
        let forms = (0..<20).map { "(define x\($0) (go 20000000))" }
        let slow = "(define (go n) (if (> n 0) (go (- n 1)) 0))" + forms.joined()
        let body = try JSONEncoder().encode(["source": slow])

        let statuses = try await askingNode { client in
            for _ in 0..<2 * Processors.count {
                let thread = Thread { _ = try? client.send(.post, "/v1/jobs", body: Array(body), seconds: 2) }
                thread.start()
            }
            let pause = Wakeup()
            return try (0..<20).map { _ in
                pause.wait(milliseconds: 20)
                return try client.send(.get, "/healthz", seconds: 5).status
            }
        }

        #expect(statuses == Array(repeating: 200, count: 20))
    }

    @Test func `a wait for a job lasts as long as requested, regardless of other jobs`() async throws {
        let waited = try await askingNode { client in
            let source = #"{"source": "(cluster:on-node-join (lambda (node) nil))"}"#
            let job = try JSONDecoder().decode(
                Job.self,
                from: Data(client.send(.post, "/v1/jobs", body: Array(source.utf8)).body)
            )
            let others = Thread {
                for _ in 0..<30 { _ = try? client.send(.post, "/v1/eval", body: Array(#"{"source": "7"}"#.utf8)) }
            }
            others.start()
            let clock = SystemMonotonicClock()
            let start = clock.now
            _ = try client.send(.get, "/v1/jobs/\(job.id)?wait=2s")
            let waited = clock.now - start
            _ = try client.send(.delete, "/v1/jobs/\(job.id)")
            return waited
        }

        #expect(waited >= .seconds(2))
    }

    @Test func `an oversized program is refused with the reason`() async throws {
        let body = try JSONEncoder().encode(["source": String(repeating: "; long\n", count: 1 << 20)])

        let reply = try await askingNode { try $0.send(.post, "/v1/jobs", body: Array(body)) }

        #expect(reply.status == 413)
        #expect(String(decoding: reply.body, as: UTF8.self).contains("bytes"))
    }
}
