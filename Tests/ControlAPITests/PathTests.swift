import APIClient
import Testing

@testable import ControlAPI

/// Tests file paths in requests.
@Suite struct PathTests {
    /// C functions would truncate each of these paths at the NUL character.
    @Test func `a path that contains a NUL character is refused`() async throws {
        let input = #"(distributed-files \"/etc/passwd\\0\")"#
        let program = "(define-mapreduce a :input \(input) :map (lambda (line) (emit line 1)))"
        let statuses = try await askingNode { client in
            let requests = [
                ("/v1/jobs/job-1/savepoint", #"{"directory": "/tmp/none\u0000"}"#),
                ("/v1/jobs", #"{"source": "7", "from": "/tmp\u0000"}"#),
                ("/v1/jobs", #"{"source": "\#(program)"}"#),
            ]
            return try requests.map { try client.send(.post, $0.0, body: Array($0.1.utf8)).status }
        }

        #expect(statuses == [400, 400, 422])
    }
}
