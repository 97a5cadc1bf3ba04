package import FluentSyntax

/// One test of a file of tests.
package struct JobTest: Sendable {
    /// The time at which the clock of a test starts: 2000-01-01 00:00:00 UTC.
    package static let defaultStartTime: Int64 = 946_684_800_000

    package var name = ""
    package var range = SourceRange(start: 0, end: 0)

    /// The program and its working directory, relative to the folder of the test file.
    package var job: String?
    package var directory: String?
    package var parameters: [String: String] = [:]

    /// The time of the clock when the job starts, in milliseconds since 1970.
    package var startTime = Self.defaultStartTime
    package var steps: [TestStep] = []

    /// A part of the error with which the job must fail.
    package var failure: (text: String, range: SourceRange)?

    /// Whether the test states that the job succeeds, which is a check of the job's own assertions.
    package var succeeds = false

    package var checksNothing: Bool {
        !self.succeeds && self.failure == nil && !self.steps.contains { $0.expectation != nil }
    }
}

package struct TestStep: Sendable {
    package enum Kind: Sendable {
        case input(RecordList)
        case expect(RecordList)
        case watermark(Int64)
        case clock(Int64)
        case endInput
    }

    package var kind: Kind
    package let range: SourceRange

    package var input: RecordList? { if case .input(let list) = self.kind { list } else { nil } }
    package var expectation: RecordList? { if case .expect(let list) = self.kind { list } else { nil } }
}

/// The records of a source or a sink.
package struct RecordList: Sendable {
    package let name: String
    package var rows: [[UInt8]] = []

    /// The files that hold the rows, if they are not in the test.
    package var files: [String] = []

    /// Whether each row describes a message with its key, and is not only a value.
    package var hasMessages = false
    package var isOrdered = false

    /// The fields of objects that are not compared.
    package var ignored: Set<String> = []

    /// The bytes of the test file that hold the rows, which start after the line of the step.
    package var rowBytes = 0..<0

    package static func isBlank(_ row: [UInt8]) -> Bool { row.allSatisfy { $0 == 0x20 || $0 == 0x09 } }
}
