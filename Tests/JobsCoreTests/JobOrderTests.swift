import CoreTypes
import JobsCore
import Testing

@Suite struct JobOrderTests {
    @Test(arguments: [
        ("/d/out", true), ("/d/out/part-*", true), ("/d", true), ("/d/o*/part-0", true), ("/d/**", true),
        ("/d/out2", false), ("/d/*", false), ("/d/*.txt", false), ("/e/**", false), ("/d/x*/part-0", false),
    ])
    func `a job waits for the writer of a directory that its pattern reaches`(pattern: String, waits: Bool) {
        var order = JobOrder()
        order.add(.make(writes: .directory("/d/out")), as: 0)

        let decision = order.decide(.make(reads: .files(pattern, isRecursive: nil)))

        let expected: [JobOrder.Prerequisite.Condition] = waits ? [.finished(.directory("/d/out"))] : []
        #expect(decision.prerequisites.map(\.condition) == expected)
    }

    @Test func `a job does not depend on one whose end the program has awaited`() {
        var order = JobOrder()
        order.add(.make(writes: .map("totals")), as: 0)

        order.noteAwaited(0)

        #expect(order.decide(.make(reads: .map("totals"))).prerequisites.isEmpty)
    }

    @Test func `a job that replaces the input of its own ancestor is no hazard`() {
        var order = JobOrder()
        order.add(.make(reads: .files("/state", isRecursive: nil), writes: .directory("/a")), as: 0)
        order.add(.make(reads: .files("/a", isRecursive: nil), writes: .directory("/b")), as: 1)

        let decision = order.decide(.make(reads: .files("/b", isRecursive: nil), writes: .directory("/state")))

        #expect(decision.prerequisites.map(\.job) == [0, 1])
        #expect(decision.hazards.isEmpty)
    }

    @Test func `reading the directory of an endless stream is a hazard`() {
        var order = JobOrder()
        order.add(.make(follows: .topic("in"), writes: .directory("/a")), as: 0)

        let decision = order.decide(.make(reads: .files("/a", isRecursive: nil)))

        let hazard = JobOrder.Hazard.readsUnfinished(.directory("/a"), writer: 0)
        #expect(decision.hazards == [hazard])
    }

    @Test(arguments: 0..<20 as Range<UInt64>)
    func `streams that wait for their upstream all stop, whatever cycles they form`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        var order = JobOrder()
        for number in 0..<8 {
            order.add(
                .make(follows: .topic("\(random.next() % 5)"), writes: .topic("\(random.next() % 5)")),
                as: number
            )
        }

        var running = Set(0..<8)
        for _ in 0..<8 { running = running.filter { !running.isDisjoint(with: order.upstream(of: $0)) } }

        #expect(running.isEmpty)
    }

    @Test func `a stream does not wait for a job that waits for it`() {
        var stream = JobFootprint.make(follows: .queue("work"), writes: .directory("/a"))
        stream.isFinite = true
        var order = JobOrder()
        order.add(stream, as: 0)

        order.add(.make(reads: .files("/a", isRecursive: nil), writes: .queue("work")), as: 1)

        #expect(order.upstream(of: 0).isEmpty)
    }

    @Test func `a stream stops after it has caught up with the last output of its upstream`() {
        var drain = UpstreamDrain()

        let verdicts = [
            drain.step(hasUpstream: true, advance: .caughtUp, isStopping: true, now: 50_000),
            drain.step(hasUpstream: false, advance: .caughtUp, isStopping: true, now: 50_100),
            drain.step(hasUpstream: false, advance: .reading, isStopping: true, now: 53_000),
            drain.step(hasUpstream: false, advance: .caughtUp, isStopping: true, now: 53_100),
        ]

        let expected: [UpstreamDrain.Verdict] = [.wait, .wait, .wait, .stop]
        #expect(verdicts == expected)
    }

    @Test func `a stopping stream that never catches up times out`() {
        var drain = UpstreamDrain()
        _ = drain.step(hasUpstream: true, advance: .reading, isStopping: true, now: 0)

        let verdict = drain.step(hasUpstream: false, advance: .reading, isStopping: true, now: 30_000)

        #expect(verdict == .timedOut)
    }
}

extension JobFootprint {
    fileprivate static func make(reads: Input? = nil, follows: Input? = nil, writes: Output? = nil) -> JobFootprint {
        var footprint = JobFootprint()
        if let reads { footprint.snapshots = [reads] }
        if let follows { (footprint.subscriptions, footprint.isFinite) = ([follows], false) }
        if let writes { footprint.outputs = [writes] }
        return footprint
    }
}
