import Foundation
import Testing

/// Streams whose broker is unreachable.
@Suite struct StreamStartTests {
    private let folder: TemporaryFolder
    private let port: ClosedPort

    init() throws {
        self.folder = try TemporaryFolder()
        self.port = try ClosedPort()
        try self.folder.write(
            """
            (define-stream-processor clicks
              :source (kafka-topic "clicks" :brokers "127.0.0.1:\(self.port.number)") :sink (distributed-path "out")
              (filter (lambda (click) true)))
            """,
            to: "job.fl"
        )
    }

    @Test func `a stream that waits for a broker reports that, and ends immediately when it is stopped`() throws {
        let process = try WeirProcess(["run", "job.fl", "--state", "state"], in: self.folder)
        try process.wait(until: "the stream reports what it is waiting for") {
            self.folder.hasText("state/clicks/status", "no broker is responding")
        }

        let why = try WeirProcess(["why", self.folder.file("state")], in: try TemporaryFolder()).wait()
        let start = ContinuousClock.now
        process.send(SIGINT)
        let outcome = try process.wait()

        #expect(
            why.results.contains("the stream has not started reading yet: no broker is responding (Kafka at 127.0.0.1")
        )
        #expect(why.results.contains("tried "))
        #expect(outcome.code == 130, "\(outcome.notes)")
        // Without the signal, the stream would wait for half a minute.
        #expect(ContinuousClock.now - start < .seconds(10))
    }
}
