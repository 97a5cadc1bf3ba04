import Platform
import Testing

@testable import JobExecution
@testable import JobManagement

/// What nodes tell each other about worker processes, older nodes too.
@Suite struct WorkerMessageTests {
    @Test(
        arguments: [
            (ProcessEnd.unneeded, "was ended, as nobody needed it any more"),
            (.stoppedWithNode, "was ended with its node"),
            (.other("was ended by signal 9 (Killed)"), "was ended by signal 9 (Killed)"),
        ]
    )
    func `the end of a worker is told as the sentence that older nodes know`(end: ProcessEnd, text: String) {
        let bytes = WorkerMessage.event(of: 7, end: end).bytes

        #expect(String(decoding: bytes, as: UTF8.self).hasSuffix(text))
        #expect(WorkerMessage(bytes) == .event(of: 7, end: end))
    }

    @Test func `a worker that runs has no end`() {
        let message = WorkerMessage.event(of: 7, end: nil)

        #expect(WorkerMessage(message.bytes) == message)
    }
}
