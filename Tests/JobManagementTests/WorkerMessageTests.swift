import Platform
import Testing

@testable import JobExecution
@testable import JobManagement

/// The messages about worker processes that nodes exchange, including with older nodes.
@Suite struct WorkerMessageTests {
    @Test(
        arguments: [
            (ProcessEnd.unneeded, "was ended, as nobody needed it any more"),  // tidy:allow a released protocol string
            (.stoppedWithNode, "was ended with its node"),
            (.other("was terminated by signal 9 (Killed)"), "was terminated by signal 9 (Killed)"),
        ]
    )
    func `the end of a worker is encoded as the sentence that older nodes expect`(end: ProcessEnd, text: String) {
        let bytes = WorkerMessage.event(of: 7, end: end).bytes

        #expect(String(decoding: bytes, as: UTF8.self).hasSuffix(text))
        #expect(WorkerMessage(bytes) == .event(of: 7, end: end))
    }

    @Test func `the event of a running worker round-trips`() {
        let message = WorkerMessage.event(of: 7, end: nil)

        #expect(WorkerMessage(message.bytes) == message)
    }
}
