import Testing

@testable import JobExecution
@testable import JobManagement

@Suite struct WorkerLogsTests {
    @Test func `each job has its own lines, in their order`() {
        let logs = WorkerLogs()
        logs.note("a", of: 1)
        logs.note("b", of: 2)
        logs.note("c", of: 1)

        #expect(String(decoding: logs.text(of: 1), as: UTF8.self) == "[a]\n[c]\n")
        #expect(logs.text(of: 3).isEmpty)
    }

    @Test func `the newest complete lines are kept when the log overflows`() {
        let logs = WorkerLogs()
        let count = 4 * WorkerLogs.bytesLimit / 10
        for number in 0..<count { logs.note("\(100_000_000 + number)", of: 1) }

        let lines = String(decoding: logs.text(of: 1), as: UTF8.self).split(separator: "\n")

        #expect(lines.last == "[\(100_000_000 + count - 1)]")
        #expect(lines.allSatisfy { $0.count == 11 })
        #expect((WorkerLogs.bytesLimit / 24...WorkerLogs.bytesLimit / 12).contains(lines.count))
    }

    @Test func `the logs of the most recently active jobs are kept`() {
        let logs = WorkerLogs()
        for job in 0..<UInt64(WorkerLogs.jobsLimit) { logs.note("x", of: job) }
        logs.note("y", of: 0)
        logs.note("x", of: 1_000)

        #expect(!logs.text(of: 0).isEmpty)
        #expect(logs.text(of: 1).isEmpty)
    }
}
