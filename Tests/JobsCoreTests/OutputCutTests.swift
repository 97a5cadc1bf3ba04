import JobsCore
import Testing

@Suite struct OutputCutTests {
    /// A sink that has received a punctual record every second for ten seconds.
    private func live() -> OutputCut {
        var cut = OutputCut()
        for now in stride(from: Int64(0), through: 10_000, by: 1_000) { cut.noteOutput(newest: 50_000 + now, now: now) }
        return cut
    }

    @Test(
        arguments: [
            (InputFrontier(age: 600), 10_000...10_010, .deliverAll),
            (InputFrontier(unreadTime: 59_600), 10_000...10_010, .deliverAll),
            (InputFrontier(unreadTime: 52_000), 10_000...10_010, .deliver(through: 52_500)),
            (InputFrontier(age: 8_000), 10_000...10_010, .deliver(through: 53_000)),
            (InputFrontier(), 2_000...10_000, .deliver(through: 53_000)),
        ] as [(InputFrontier, ClosedRange<Int64>, OutputCut.Decision)]
    )
    func `output is kept only if unread input may precede it`(
        input: InputFrontier,
        barriers: ClosedRange<Int64>,
        expected: OutputCut.Decision
    ) {
        var cut = self.live()

        #expect(cut.decide(input, barriers: barriers, keptBytes: 0) == expected)
    }

    @Test func `output waits for two minutes after the last delivery, and warns once`() {
        var cut = self.live()
        let steps: [(now: Int64, unread: Int64)] = [
            (10, 0), (500, 1), (619, 1), (620, 1), (630, 2), (640, .max), (650, 0),
        ]

        let decisions = steps.map {
            if $0 == 500 { cut.noteDelivery() }
            return cut.decide(InputFrontier(unreadTime: $1), barriers: $0 * 1_000...$0 * 1_000, keptBytes: 1)
        }

        #expect(
            decisions == [
                .deliver(through: 500), .deliver(through: 501), .deliver(through: 501), .deliverOutOfOrder, .deliverAll,
                .deliverAll, .deliver(through: 500),
            ]
        )
    }

    @Test func `output also waits for the interval of an outer join`() {
        var cut = OutputCut(unmatchedDelay: 600_000)
        cut.noteOutput(newest: 10_000, now: 0)

        let decisions = [0, 719_000, 720_000].map {
            cut.decide(InputFrontier(earliestOutput: 0), barriers: $0...$0, keptBytes: 1)
        }

        #expect(decisions == [.deliver(through: 2_000), .deliver(through: 2_000), .deliverOutOfOrder])
    }

    @Test func `the kept output has a size limit`() {
        var cut = self.live()

        #expect(
            cut.decide(InputFrontier(unreadTime: 0), barriers: 10_000...10_000, keptBytes: 2 << 30)
                == .deliverOutOfOrder
        )
    }
}
