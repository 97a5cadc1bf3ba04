import JobExecution
import JobsCore
import Testing

@testable import JobManagement

struct RunEndingTests {
    @Test func `a job that is cancelled during a restart keeps its late records`() {
        var last = StreamStatus()
        (last.job, last.state, last.writtenAt, last.lateRecords) = ("clicks", "restarting", 1_000, 3)

        let ending = RunEnding(.cancelled, failure: nil).keepingLosses(of: [last.text])

        #expect(ProgramResult(json: ending.detail)?.health?.warnings.map(\.text) == ["3 records were dropped as late"])
    }

    @Test func `a missing result stays missing`() {
        var last = StreamStatus()
        (last.job, last.state, last.lateRecords) = ("clicks", "restarting", 3)

        #expect(RunEnding(state: .cancelled, detail: "").keepingLosses(of: [last.text]).detail.isEmpty)
    }
}
