import JobsCore
import Testing

@Suite struct GroupCommitTests {
    private var group = GroupCommit<Int>()

    @Test(arguments: [(1, 0), (1_000, 50)])
    mutating func `a checkpoint does not wait if it is the only job or follows a pause`(jobCount: Int, now: Int64) {
        _ = self.group.take(now: 0)

        let delay = self.group.add(1, jobCount: jobCount, now: now)

        #expect(delay == 0)
    }

    @Test mutating func `checkpoints soon after a commit form one group`() {
        _ = self.group.take(now: 100)

        let delays = (1...3).map { self.group.add($0, jobCount: 21, now: 100 + Int64($0)) }
        let groups = [self.group.take(now: 120), self.group.take(now: 121)]

        #expect(delays == [19, nil, nil] && groups == [[1, 2, 3], []])
    }
}
