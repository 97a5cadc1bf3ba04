import Testing

@testable import JobsCore

@Suite struct SubtaskLoadsTests {
    @Test func `the load of each subtask is that of the last period`() {
        var loads = SubtaskLoads()
        loads.take([3_000_000_000, 0], at: 3_000)
        loads.take([3_500_000_000, 2_000_000_000], at: 5_000)
        // This sample comes too early to end a period.
        loads.take([0, 0], at: 5_500)

        #expect((0..<3).map(loads.percent) == [25, 100, 0])
    }

    @Test func `work that is lost and repeated does not make the load negative`() {
        var loads = SubtaskLoads()
        loads.take([2_000_000_000], at: 2_000)
        loads.take([1_000_000_000], at: 3_000)

        #expect(loads.percent(of: 0) == 0)
    }
}
