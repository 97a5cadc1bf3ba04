import ConnectorKit
import CoreTypes
import HTTPCalls
import HTTPCore
import HTTPTestKit
import Testing

@testable import HTTPConnector

@Suite struct HTTPSinkTests {
    private static let layouts: [[String]] = [
        ["array", "application/json", "[1,2]", "[3]"], ["lines", "application/x-ndjson", "1\n2\n", "3\n"],
        ["single", "application/json", "1", "2", "3"],
    ]

    @Test(arguments: Self.layouts)
    func `records are framed and batched as the options request`(row: [String]) async throws {
        let server = try ScriptedServer { _ in .status(204) }
        let count: Int64 = row[0] == "single" ? 1 : 2

        try await Self.deliver(to: server.url, ["framing": .string(row[0]), "batch-records": .integer(count)])

        #expect(server.requests.map(\.body) == Array(row[2...]))
        #expect(server.requests.first?.headers["content-type"] == row[1])
    }

    @Test func `transient failures are retried with the same body and key`() async throws {
        let failures: [ScriptedServer.Reply] = [.status(408), .status(429), .close, .status(500), .status(503)]
        let server = try ScriptedServer { $0.number < failures.count ? failures[$0.number] : .status(200) }

        try await Self.deliver(to: server.url, ["max-backoff": .integer(1)])

        #expect(server.requests.map(\.body) == Array(repeating: "[1,2,3]", count: 6))
        #expect(Set(server.requests.compactMap { $0.headers["idempotency-key"] }).count == 1)
    }

    @Test func `the delay of a 429 reaches the queue`() throws {
        let request = OutboundRequest(method: "POST", url: try OutboundURL("http://a/secret"))
        let response = OutboundResponse(
            to: request,
            status: 429,
            headers: [OutboundHeader(unchecked: "Retry-After", "7")]
        )

        let outcome = DeliveryQueue.Outcome(.success(response), of: request, millisecondsSince1970: 0)

        #expect(outcome == .transient("http://a responded with status 429", retryAfterMilliseconds: 7_000))
    }

    @Test(arguments: [301, 302, 303, 400, 401, 404, 413, 422, 501])
    func `a permanent status fails the stream immediately, without a secret in the message`(status: Int) async throws {
        let server = try ScriptedServer {
            .status(
                status,
                "\($0.target) \($0.headers["x-key"] ?? "") \($0.headers["authorization"] ?? "")",
                headers: ["Location: /"]
            )
        }
        let url = "http://user:hunter2@127.0.0.1:\(server.port)/hunter3?key=hunter4"

        let error = await #expect(throws: ConnectorError.self) {
            try await Self.deliver(to: url, ["headers": .map(["x-key": .string("hunter5")])])
        }

        let message = error?.message ?? ""
        #expect(message.contains("status \(status)") && error?.retry == .never)
        #expect(!message.contains("hunter") && !message.contains("dXNlcj"))
        #expect(server.requests.count == 1)
    }

    @Test func `a success with an endless body is a success`() async throws {
        let server = try ScriptedServer { _ in .endless("HTTP/1.1 200 OK\r\n\r\n") }

        try await Self.deliver(to: server.url)

        #expect(server.requests.count == 1)
    }

    @Test func `a host that is not allowed is refused before the stream starts`() async throws {
        let server = try ScriptedServer { _ in .status(200) }

        let error = await #expect(throws: ConnectorError.self) {
            try await Self.deliver(to: server.url, policy: .closed)
        }

        #expect(error?.message.contains("--allow-hosts") == true)
        #expect(server.connectionCount == 0)
    }

    private static let wrongOptions: [[String: SettingValue]] = [
        ["headers": .map(["a": .string("b\r\nc: d")])], ["timeout": .string("soon")], ["batch-bytes": .string("1 GiB")],
        ["framing": .string("array"), "format": .string("csv")], ["method": .string("GET")],
    ]

    @Test(arguments: Self.wrongOptions)
    func `an invalid option is refused`(options: [String: SettingValue]) {
        let call = ConnectorSettings(name: "http-sink", arguments: [.string("http://a")], options: options)

        #expect(throws: ConnectorError.self) { try HTTPConnector(isForSubmittedProgram: true).makeStreamSink(call) }
    }

    @Test func `times and sizes may have units`() throws {
        let options: [String: SettingValue] = ["linger": .string("2 s"), "batch-bytes": .string("2 KiB")]
        let call = ConnectorSettings(name: "http-sink", arguments: [.string("http://a")], options: options)

        #expect(try HTTPConnector(isForSubmittedProgram: true).accepts(call, as: .streamSink))
        let limits = try SinkConfiguration(call).limits
        #expect(limits.lingerMilliseconds == 2_000 && limits.batchBytes == 2_048)
    }

    /// Writes the records 1, 2 and 3, and waits until they are flushed.
    private static func deliver(
        to url: String,
        _ options: [String: SettingValue] = [:],
        policy: HostPolicy = .unrestricted
    ) async throws {
        let call = ConnectorSettings(name: "http-sink", arguments: [.string(url)], options: options)
        let client = OutboundClient(OutboundClient.Configuration(policy: policy))
        let sink = HTTPSink(try SinkConfiguration(call), client: client) { #expect(!$0.contains("hunter")) }
        try sink.prepareStream()
        let (wakes, wake) = AsyncStream<Void>.makeStream()
        let writer = try sink.makeStreamWriter(subtask: 0, content: .json) { wake.yield() }
        defer { writer.close() }
        let block = OutputBlock()
        for line in ["1\n", "2\n", "3\n"] {
            unsafe Array(line.utf8).withUnsafeBytes { unsafe block.append(key: nil, value: $0, timestamp: nil) }
        }
        #expect(try writer.write(block, from: 0) == 3)
        var iterator = wakes.makeAsyncIterator()
        while try !writer.flush() { await iterator.next() }
    }
}
