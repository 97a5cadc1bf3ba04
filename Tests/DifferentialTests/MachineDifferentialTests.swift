import OracleWorlds
import ReferenceInterpreter
import Testing

struct MachineDifferentialTests {
    @Test func `the machine produces the same values, pairs and errors as the interpreter`() {
        var run = ProgramComparison()
        let first = DailyRun.firstSeed

        run.compare(first..<first + DailyRun.programCount, with: MachineSubject.outcome)

        for mismatch in run.mismatches { Issue.record("\(mismatch)") }
        #expect(run.comparedCount > Int(DailyRun.programCount) * 9 / 10)
    }

    @Test func `the machine matches the interpreter when it collects garbage at every opportunity`() {
        var run = ProgramComparison()
        let first = DailyRun.firstSeed
        let count = DailyRun.programCount / 2

        run.compare(first..<first + count) { MachineSubject.outcome(of: $0, isStressed: true) }

        for mismatch in run.mismatches { Issue.record("\(mismatch)") }
        #expect(run.comparedCount > Int(count) * 9 / 10)
    }
}
