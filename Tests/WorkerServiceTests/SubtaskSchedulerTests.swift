import CoreTypes
import Platform
import Synchronization
import Testing

@testable import WorkerService

@Suite struct SubtaskSchedulerTests {
    private typealias Entry = SubtaskScheduler.Entry

    private final class Counter: Sendable {
        private let number = Atomic<Int>(0)

        var value: Int { self.number.load(ordering: .acquiring) }

        @discardableResult
        func add(_ amount: Int = 1) -> Int { self.number.add(amount, ordering: .acquiringAndReleasing).newValue }
    }

    private static func run(_ entries: [[Entry]], on threads: SubtaskThreads) throws {
        let scheduler = SubtaskScheduler(threads)
        try threads.start { scheduler.run(entries[$0], thread: $0) }
        threads.join()
    }

    @Test(arguments: [false, true])
    func `an idle thread runs a subtask of a thread that is in a long step`(isCancelled: Bool) throws {
        let threads = SubtaskThreads(count: 2, name: "test", isPinned: false)
        let (steps, cancellations) = (Counter(), Counter())
        let pause = Wakeup()
        let long = Entry {
            while steps.value < 100 {
                threads.wakeups[1].signal()
                pause.wait(milliseconds: 1)
            }
            threads.wakeups[1].signal()
            return .ended
        } cancel: {
        }
        let starved = Entry {
            guard steps.add() >= 100 else { return .progressed }
            guard isCancelled else { return .ended }
            threads.cancelAll()
            return .progressed
        } cancel: {
            cancellations.add()
        }
        let idle = Entry(step: { steps.value < 100 ? .waiting : .ended }, cancel: {})

        try Self.run([[long, starved], [idle]], on: threads)

        #expect([steps.value, cancellations.value] == [100, isCancelled ? 1 : 0])
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func `a chain of subtasks loses no event, and no subtask runs on two threads at once`(seed: UInt64) throws {
        let (length, total) = (9, 20_000)
        let threads = SubtaskThreads(count: 3, name: "test", isPinned: false)
        var generator = SplitMix64(seed: seed)
        // Every thread owns a subtask, and the second draw gives the first thread more than its share.
        let owners = (0..<length).map { $0 < 3 ? $0 : Int(min(generator.next() % 3, generator.next() % 3)) }
        let done = owners.map { _ in Counter() }
        let overlaps = Counter()
        var entries: [[Entry]] = [[], [], []]
        for place in 0..<length {
            let inside = Counter()
            let step = { () -> SubtaskStep in
                if inside.add() > 1 { overlaps.add() }
                defer { inside.add(-1) }
                guard done[place].value < (place == 0 ? total : done[place - 1].value) else { return .waiting }
                let count = done[place].add()
                if place + 1 < length { threads.wakeups[owners[place + 1]].signal() }
                return count == total ? .ended : .progressed
            }
            entries[owners[place]].append(Entry(step: step, cancel: {}))
        }

        try Self.run(entries, on: threads)

        #expect(done.map(\.value) + [overlaps.value] == Array(repeating: total, count: length) + [0])
    }
}
