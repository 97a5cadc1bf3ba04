import Testing

@testable import WorkerService

struct ScanBudgetTests {
    @Test func `slow scans leave four fifths of the time for reading`() {
        var budget = ScanBudget()

        budget.noteScan(from: 0, to: 200)
        budget.noteScan(from: 200, to: 400)

        #expect(!budget.allowsScan(now: 1_199))
        #expect(budget.allowsScan(now: 1_200))
    }

    @Test func `a single slow scan causes no pause`() {
        var budget = ScanBudget()

        budget.noteScan(from: 0, to: 3_000)

        #expect(budget.allowsScan(now: 3_000))
    }

    @Test func `scans without input take at most a hundredth of the time, until input arrives`() {
        var budget = ScanBudget()

        for start in stride(from: Int64(0), to: 500, by: 100) { budget.noteScan(from: start, to: start + 10) }
        #expect(!budget.allowsScan(now: 1_409))
        budget.noteInput()

        #expect(budget.allowsScan(now: 450))
    }
}
