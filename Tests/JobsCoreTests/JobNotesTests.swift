import ClusterCore
import CoreTypes
import Testing
import WireFormat

@testable import JobsCore

/// Tests that job metadata is stored among the parameters in the log, where older versions expect it.
@Suite struct JobNotesTests {
    /// Returns a submission in the log format of the first release, with only these parameters.
    private static func entry(_ parameters: [(name: String, value: String)]) -> [UInt8] {
        var writer = ByteWriter()
        writer.append(1 as UInt8)
        writer.append(counted: "clicks.fl".utf8)
        writer.append(counted: "(+ 1 2)".utf8)
        writer.append(UInt32(parameters.count))
        for (name, value) in parameters {
            writer.append(counted: name.utf8)
            writer.append(counted: value.utf8)
        }
        writer.append(2 as UInt32)
        writer.append(0 as UInt8)
        for _ in 0..<3 { writer.append(0 as UInt32) }
        writer.append(0 as UInt64)
        for _ in 0..<3 { writer.append(counted: "".utf8) }
        writer.append(0 as UInt8)
        return writer.bytes
    }

    private static let logged = [
        ("in", "/data"), ("weir.mine", "7"), ("weir.node-labels", "zone=a"), ("weir.submitted-at", "5"), ("x", "1"),
    ]

    private static func submission() throws -> JobSubmission {
        var submission = JobSubmission(
            name: "clicks.fl",
            source: Array("(+ 1 2)".utf8),
            parameters: ["x": "1", "weir.mine": "7", "in": "/data"]
        )
        submission.settings.workerCount = 2
        submission.submittedAt = 5
        submission.labels = try NodeLabels(["zone=a"])
        return submission
    }

    @Test func `an entry with metadata has the same bytes as in older versions`() throws {
        let submission = try Self.submission()

        #expect(JobCommand.submit(submission).encoded == Self.entry(Self.logged))
        #expect(JobCommand(Self.entry(Self.logged)) == .submit(submission))
    }

    @Test func `parameters that only resemble metadata stay with the program and its successors`() throws {
        guard case .submit(let first) = JobCommand(Self.entry(Self.logged)) else {
            Issue.record("the entry cannot be decoded")
            return
        }
        var second = JobSubmission(name: "b.fl", source: [])
        second.takeParameters(of: first)

        #expect(first.parameters.map(\.name) == ["in", "weir.mine", "x"])
        #expect(second.parameters.map(\.value) == ["/data", "7", "1"])
        #expect(second.submittedAt == nil && second.labels.isEmpty)
    }

    @Test func `a run receives all logged parameters, by which runs find each other's output`() throws {
        #expect(try Self.submission().runParameters == Dictionary(Self.logged) { $1 })
    }

    @Test func `at the parameter limit, optional metadata is dropped and required metadata is refused`() throws {
        let names = (0..<JobSubmission.parametersLimit).map { ("p\($0)", "") }
        var submission = JobSubmission(name: "a.fl", source: [], parameters: Dictionary(names) { $1 })

        submission.submittedAt = 5
        #expect(submission.submittedAt == nil && submission.isAcceptable)

        submission.labels = try NodeLabels(["zone=a"])
        #expect(!submission.isAcceptable)
    }
}
