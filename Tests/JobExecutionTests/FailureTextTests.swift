import ConnectorKit
import JobsCore
import Engine
import FluentSyntax
import Testing

@testable import JobExecution

@Suite struct FailureTextTests {
    private static let text = FailureText(source: SourceFile(name: "job.fl", text: "(emit key\n  (/ 1 0))\n"))
    private static let place = RecordPlace(resource: "in/a.txt", offset: 17)

    @Test func `an error in a lambda is shown with the record and the line of the program`() {
        let error = EvaluationError(.divisionByZero(operation: "/"), at: SourceRange(start: 12, end: 19))

        let failure = Self.text.failure(of: .evaluation(error, Self.place))

        #expect(failure.cause == .userError)
        #expect(
            failure.message == """
                job.fl:2:3: error[division-by-zero]: \(error.code.message)
                    (/ 1 0))
                    ^^^^^^^
                help: the error occurred while evaluating the record at in/a.txt, offset 17
                help: set :on-error 'skip to skip such records

                """
        )
    }

    @Test func `an error in a reduce names the key instead of a file`() {
        let error = EvaluationError(.divisionByZero(operation: "/"), at: SourceRange(start: 12, end: 19))
        let place = RecordPlace(resource: "the values of key a", offset: 0)

        let failure = Self.text.failure(of: .evaluation(error, place))

        #expect(failure.message.contains("help: the error occurred while processing the values of key a\n"))
        #expect(!failure.message.contains("offset"))
    }

    @Test func `an unreadable file is reported without advice about skipping records`() {
        let failure = Self.text.failure(of: .unreadable(resource: "in/a.csv", reason: "cannot read the header; fix it"))

        #expect(failure == JobFailure(.userError, message: "in/a.csv: cannot read the header; fix it"))
    }

    @Test func `an undecodable record is reported with its location and advice on skipping it`() {
        let failure = Self.text.failure(of: .undecodable(reason: "a quote is open", Self.place))

        #expect(failure.cause == .userError)
        #expect(
            failure.message
                == "cannot decode the record at in/a.txt, offset 17: a quote is open; set :on-error 'skip to skip "
                + "such records"
        )
    }

    @Test(arguments: [
        (ConnectorError.Domain.user, JobFailure.Cause.userError), (.external, .permanent), (.internal, .permanent),
        (.reader, .readerGone),
    ])
    func `the message of a connector error is passed through`(domain: ConnectorError.Domain, cause: JobFailure.Cause) {
        let failure = Self.text.failure(of: .connector(ConnectorError(domain, retry: .never, "cannot read x: gone")))

        #expect(failure == JobFailure(cause, message: "cannot read x: gone"))
    }

    @Test func `a full disk is not a user error`() {
        let failure = Self.text.failure(of: .spill(SpillError(.noSpace, "cannot spill: it is full; free some space")))

        #expect(failure == JobFailure(.permanent, message: "cannot spill: it is full; free some space"))
    }

    @Test func `corruption is reported as an internal error`() {
        let failure = Self.text.failure(of: .corrupt("a row ends too early"))

        #expect(failure == JobFailure(.permanent, message: "internal error: a row ends too early"))
    }

    @Test func `a rejected record is shown as one line with its location and reason`() {
        let record = RejectedRecord(place: Self.place, bytes: [1], reason: "no number", range: nil)

        #expect(FailureText.text(of: record) == "in/a.txt, offset 17: no number")
    }
}
