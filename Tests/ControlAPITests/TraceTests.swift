import ClusterService
import CoreTypes
import Foundation
import Testing

@testable import APIClient
@testable import ControlAPI

@Suite struct TraceTests {
    private static let client = "4bf92f3577b34da6a3ce929d0e0e4736"

    private struct Job: Decodable { let id: String }

    @Test func `a job's spans belong to the trace of the client that submitted it`() async throws {
        let trace = try await askingNode { client in
            var client = client
            client.traceparent = "00-\(Self.client)-00f067aa0ba902b7-01"
            let body = Array(#"{"source": "(println 7)"}"#.utf8)
            let job = try JSONDecoder().decode(Job.self, from: Data(client.send(.post, "/v1/jobs", body: body).body))
            _ = try client.send(.get, "/v1/jobs/\(job.id)?wait=20s")
            let reply = try client.send(.get, "/v1/jobs/\(job.id)/trace")
            return try JSONDecoder().decode(TraceDocument.self, from: Data(reply.body))
        }

        #expect(trace.trace == Self.client)
        #expect(trace.spans.map(\.parent) == ["00f067aa0ba902b7", trace.spans.first?.id])
        #expect(trace.spans.map { $0.name.prefix(8) } == ["POST /v1", "run job-"])
        #expect(trace.spans.allSatisfy { $0.place == "node 1" })
    }

    @Test(arguments: [
        ("http://127.0.0.1:4318", "127.0.0.1:4318", "/v1/traces"),
        ("http://collector/base/", "collector:80", "/base/v1/traces"),
        ("https://collector", "collector:443", "/v1/traces"),
    ])
    func `the collector's address is read from the OpenTelemetry variables`(
        text: String,
        server: String,
        path: String
    ) throws {
        let address = try CollectorAddress { name in
            ["OTEL_EXPORTER_OTLP_ENDPOINT": text, "OTEL_EXPORTER_OTLP_HEADERS": "api-key=a%20b, tenant=7"][name]
        }

        #expect(address?.server.description == server)
        #expect(address?.path == path)
        #expect(address?.isSecure == text.hasPrefix("https"))
        #expect(address?.headers.map { "\($0.name): \($0.value)" } == ["api-key: a b", "tenant: 7"])
    }

    @Test func `the headers for traces replace the general ones`() throws {
        let variables = [
            "OTEL_EXPORTER_OTLP_ENDPOINT": "http://collector:1", "OTEL_EXPORTER_OTLP_HEADERS": "a=1,b=2",
            "OTEL_EXPORTER_OTLP_TRACES_HEADERS": "a=3",
        ]

        let address = try CollectorAddress { variables[$0] }

        #expect(address?.headers.map(\.value) == ["3"])
    }

    @Test func `a trace-specific endpoint is used unchanged, and an invalid endpoint is refused`() throws {
        let own = try CollectorAddress { $0 == "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT" ? "http://collector:1/x" : nil }

        #expect(own?.path == "/x")
        #expect(try CollectorAddress { _ in nil } == nil)
        #expect(throws: ControlAccessError.self) { try CollectorAddress { _ in "collector:4318" } }
    }

    @Test func `exports to a failing collector back off exponentially, or follow Retry-After`() {
        var pause = ExportPause()
        var pauses = (0..<8).map { _ in
            pause.failed(retryAfter: nil)
            return pause.milliseconds
        }
        pause.failed(retryAfter: 7)
        pauses.append(pause.milliseconds)
        pause.succeeded()

        #expect(pauses == [2_000, 4_000, 8_000, 16_000, 32_000, 60_000, 60_000, 60_000, 7_000])
        #expect(pause.milliseconds == 1_000)
    }
}
