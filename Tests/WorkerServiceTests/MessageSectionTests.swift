import CoreTypes
import JobsCore
import Testing
import WireFormat

@testable import WorkerService

@Suite struct MessageSectionTests {
    private static func sent(_ message: WorkerMessage, withSections: Bool) throws -> [WorkerMessage] {
        try message.encoded(withSections: withSections).map { try WorkerMessage(received: $0) }
    }

    @Test(arguments: [false, true])
    func `notices arrive in both encodings`(withSections: Bool) throws {
        for notice in [WorkerMessage.Notice.retrying("no route"), .warning(HealthWarning(.input, .warning, "a b"))] {
            #expect(try Self.sent(.notice(notice), withSections: withSections) == [.notice(notice)])
        }
        let event = ProgramEvent.progress(["job a"], notices: [.outage("down"), .position(3, stream: "a")])
        #expect(try ProgramEvent(received: event.encoded(withSections: withSections)) == event)
    }

    @Test func `only a failure without sections is classified by its text`() throws {
        var failure = JobFailure(.permanent, message: "the topic was recreated", fault: .undecodable)
        failure.isOutage = true
        let message = WorkerMessage.stream(.failed(StreamSubtaskID(.source, 0), failure))

        let old = try Self.sent(message, withSections: false)

        #expect(try Self.sent(message, withSections: true) == [message])
        #expect(old.first == .notice(.outage(failure.message)))
        #expect(old.last?.failure?.fault == .lostInput)
    }

    @Test func `an unknown section is refused only if it is required`() throws {
        func bytes(isRequired: Bool) -> [UInt8] {
            MessageSections(WorkerMessage.note("a").bytes, [.init(name: "later", isRequired: isRequired): ["b"]]).bytes
        }

        #expect(try WorkerMessage(received: bytes(isRequired: false)) == .note("a"))
        #expect(throws: MessageError.unsupported("version 1 of the section 'later'")) {
            try WorkerMessage(received: bytes(isRequired: true))
        }
    }
}
