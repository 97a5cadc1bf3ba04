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
}
