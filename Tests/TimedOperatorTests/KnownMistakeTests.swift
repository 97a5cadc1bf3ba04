import Columns
import Expressions
import StreamQuery
import Testing

/// Short inputs, with times in milliseconds, on which other stream processors have given wrong results.
@Suite struct KnownMistakeTests {
    private enum Event {
        case row(Int64, input: Int = 0)
        case watermark(Int64)
        case restart
    }

    private struct Example {
        let name: String
        let operation: StreamOperation
        let events: [Event]

        /// The times in each output row, with nil for NULL.
        let expected: [[Int64?]]
    }

    private static func hop(_ size: Int64, _ slide: Int64, offset: Int64 = 0) -> StreamOperation {
        .windowAggregate(
            keys: [],
            time: 1,
            TimeWindow(size: size * 1_000, slide: slide * 1_000, offset: offset * 1_000),
            calls: []
        )
    }

    private static func join(_ kind: StreamJoinStep.Kind, within length: Int64) -> StreamOperation {
        .intervalJoin(
            StreamJoinStep(kind, keys: [], output: [1, 5]),
            left: EventTime(1),
            right: EventTime(1),
            difference: 0...length * 1_000
        )
    }

    private static let session = StreamOperation.session(keys: [], time: 1, gap: 5_000)

    private static let examples = [
        Example(name: "a time before 1970", operation: hop(5, 5), events: [.row(-7)], expected: [[-10, -5]]),
        Example(
            name: "a negative offset",
            operation: hop(24, 24, offset: -8),
            events: [.row(16)],
            expected: [[16, 40]]
        ),
        Example(
            name: "an offset beyond the slide",
            operation: hop(5, 5, offset: 13),
            events: [.row(-9)],
            expected: [[-12, -7]]
        ),
        Example(
            name: "a restored hop",
            operation: hop(4, 2),
            events: [.row(3), .watermark(3), .restart, .watermark(0), .row(1)],
            expected: [[0, 4], [2, 6]]
        ),
        Example(
            name: "a row that would overlap a closed session",
            operation: session,
            events: [.row(0), .watermark(6), .row(3)],
            expected: [[0, 0, 5]]
        ),
        Example(
            name: "a late row before a session",
            operation: session,
            events: [.watermark(20), .row(1), .row(30)],
            expected: [[30, 30, 35]]
        ),
        Example(
            name: "a row that bridges restored sessions",
            operation: session,
            events: [.row(0), .row(8), .restart, .row(4)],
            expected: [[0, 0, 13], [4, 0, 13], [8, 0, 13]]
        ),
        Example(
            name: "a partner that expires first",
            operation: join(.left, within: 5),
            events: [.row(1), .row(1, input: 1), .watermark(2), .watermark(9)],
            expected: [[1, 1]]
        ),
        Example(
            name: "a match at the end of the interval",
            operation: join(.full, within: 5),
            events: [.row(1), .watermark(5), .row(6, input: 1)],
            expected: [[1, 6]]
        ),
        Example(
            name: "equal times on an idle key",
            operation: join(.inner, within: 0),
            events: [.row(1), .row(1, input: 1), .row(2)],
            expected: [[1, 1]]
        ),
        Example(
            name: "an earlier duplicate that arrives later",
            operation: .firstRow(keys: [], time: EventTime(1)),
            events: [.row(5), .restart, .row(2)],
            expected: [[2]]
        ),
    ]

    @Test func `the examples give their results, and only first rows stay in the state`() throws {
        for example in Self.examples {
            var (types, inputCount, keptCount) = ([SQLType.timestamp, .timestamp], 1, 0)
            if case .session = example.operation { types = Scenario.types + types }
            if case .firstRow = example.operation { (types, keptCount) = (Scenario.types, 1) }
            if case .intervalJoin = example.operation { inputCount = 2 }
            let run = try TestStage(Scenario.stage(example.operation, keys: [], inputCount: inputCount, types: types))

            for event in example.events + [.watermark(100)] {
                switch event {
                case .row(let time, let input): try run.send([Scenario.row("a", 1_000 * time)], input: input)
                case .watermark(let watermark): try run.advance(to: watermark)
                case .restart: try run.restart(parallelism: 2)
                }
            }

            let times = run.rows.map {
                zip($0, types).filter { $1 == .timestamp }.map { $0.0.integer.map { $0 / 1_000 } }
            }
            #expect(times == example.expected && run.keyCount == keptCount, "\(example.name)")
        }
    }
}
