import Testing

@testable import Linearizability

private let x = 0
private let y = 1

/// Short histories that each show one anomaly, paired with similar valid histories.
@Suite struct SerializabilityCheckerTests {
    struct Example: Sendable, CustomTestStringConvertible {
        let term: String
        let wrong: [RecordedTransaction]
        let right: [RecordedTransaction]

        var testDescription: String { self.term }
    }

    /// Two transactions write both keys at the same time.
    private static func writes(x first: [Int64], y second: [Int64]) -> [RecordedTransaction] {
        [
            .done(0, 9, .append(1, key: x), .append(1, key: y)), .done(0, 9, .append(2, key: x), .append(2, key: y)),
            .done(10, 11, .read(first, key: x), .read(second, key: y)),
        ]
    }

    /// A transaction appends twice while another one reads.
    private static func pair(read list: [Int64]) -> [RecordedTransaction] {
        [
            .done(0, 9, .append(1, key: x), .append(2, key: x)), .done(0, 9, .read(list, key: x)),
            .done(10, 11, .read([1, 2], key: x)),
        ]
    }

    private static func flow(_ list: [Int64]) -> [RecordedTransaction] {
        [
            .done(0, 9, .append(1, key: x), .read(list, key: y)), .done(0, 9, .append(2, key: y), .read([1], key: x)),
        ]
    }

    private static func skew(_ list: [Int64]) -> [RecordedTransaction] {
        [
            .done(0, 9, .append(1, key: x), .append(2, key: y)), .done(0, 9, .read([1], key: x), .read(list, key: y)),
        ]
    }

    /// Each transaction reads the key that the other appends to.
    private static func writeSkew(_ list: [Int64]) -> [RecordedTransaction] {
        [
            .done(0, 9, .read([], key: y), .append(1, key: x)), .done(0, 9, .read(list, key: x), .append(2, key: y)),
            .done(10, 11, .read([1], key: x), .read([2], key: y)),
        ]
    }

    /// One reader sees x but not y.
    ///
    /// Another, invoked at `start`, does not see x, although y was written earlier.
    private static func fork(from start: Int64) -> [RecordedTransaction] {
        [
            .done(0, 20, .read([1], key: x), .read([], key: y)), .done(1, 5, .append(2, key: y)),
            .done(2, 20, .append(1, key: x)), .done(start, 10, .read([], key: x)),
        ]
    }

    static let cycles = [
        Example(term: "write cycle (G0)", wrong: writes(x: [1, 2], y: [2, 1]), right: writes(x: [2, 1], y: [2, 1])),
        Example(term: "circular information flow (G1c)", wrong: flow([2]), right: flow([])),
        Example(term: "single anti-dependency (G-single)", wrong: skew([]), right: skew([2])),
        Example(term: "anti-dependency cycle (G2)", wrong: writeSkew([]), right: writeSkew([1])),
        Example(
            term: "write cycle (G0-realtime)",
            wrong: [
                .done(0, 1, .append(1, key: x)), .done(2, 3, .append(2, key: x)), .done(4, 5, .read([2, 1], key: x)),
            ],
            right: [
                .done(0, 2, .append(1, key: x)), .done(1, 3, .append(2, key: x)), .done(4, 5, .read([2, 1], key: x)),
            ]
        ),
        Example(
            term: "circular information flow (G1c-realtime)",
            wrong: [.done(0, 1, .read([1], key: x)), .done(2, 3, .append(1, key: x))],
            right: [.done(0, 2, .read([1], key: x)), .done(1, 3, .append(1, key: x))]
        ),
        Example(
            term: "single anti-dependency (G-single-realtime)",
            wrong: [.done(0, 1, .append(1, key: x)), .done(2, 3, .read([], key: x)), .done(4, 5, .read([1], key: x))],
            right: [.done(0, 2, .append(1, key: x)), .done(1, 3, .read([], key: x)), .done(4, 5, .read([1], key: x))]
        ),
        Example(term: "anti-dependency cycle (G2-realtime)", wrong: fork(from: 6), right: fork(from: 4)),
    ]

    static let others = [
        Example(
            term: "garbage read",
            wrong: [.done(0, 1, .append(1, key: y)), .done(2, 3, .read([1], key: x), .read([1], key: y))],
            right: [.done(0, 1, .append(1, key: x)), .done(2, 3, .read([1], key: x))]
        ),
        Example(
            term: "duplicate append",
            wrong: [.done(0, 1, .append(1, key: x)), .done(2, 3, .read([1, 1], key: x))],
            right: [.done(0, 1, .append(1, key: x)), .done(2, 3, .read([1], key: x), .read([1], key: x))]
        ),
        Example(
            term: "aborted read (G1a)",
            wrong: [.refused(0, 1, .append(1, key: x)), .done(2, 3, .read([1], key: x))],
            right: [.refused(0, 1, .append(1, key: x)), .done(2, 3, .read([], key: x))]
        ),
        Example(term: "intermediate read (G1b)", wrong: pair(read: [1]), right: pair(read: [])),
        Example(
            term: "incompatible order",
            wrong: writes(x: [1, 2], y: [1, 2]) + [.done(12, 13, .read([2], key: x))],
            right: writes(x: [1, 2], y: [1, 2]) + [.done(12, 13, .read([1, 2], key: x))]
        ),
        Example(
            term: "internal inconsistency",
            wrong: [.done(0, 1, .append(1, key: x), .read([], key: x)), .done(2, 3, .read([1], key: x))],
            right: [.done(0, 1, .append(1, key: x), .read([1], key: x)), .done(2, 3, .read([1], key: x))]
        ),
        Example(
            term: "lost append",
            wrong: [.done(0, 1, .append(1, key: x)), .done(2, 3, .append(2, key: x)), .done(4, 5, .read([2], key: x))],
            right: [.done(0, 1, .append(1, key: x)), .open(2, .append(2, key: x)), .done(4, 5, .read([1], key: x))]
        ),
    ]

    @Test(arguments: cycles + others)
    func `each anomaly is identified, and a similar valid history passes`(example: Example) throws {
        #expect(try TransactionHistory(example.wrong).terms == [example.term])
        #expect(try TransactionHistory(example.right).terms == [])
    }

    @Test func `an append after that of a refused transaction is a dirty update`() throws {
        let history = try TransactionHistory([
            .refused(0, 1, .append(1, key: x)), .done(2, 3, .append(2, key: x)), .done(4, 5, .read([1, 2], key: x)),
        ])

        let (refused, next) = (ListValue(1, key: x), ListValue(2, key: x))
        #expect(
            history.anomalies == [
                .abortedRead(refused, reader: 2, writer: 0),
                .dirtyUpdate(refused, writer: 0, next: next, nextWriter: 1),
            ]
        )
    }

    @Test func `a cycle records why each transaction precedes the next`() throws {
        let history = try TransactionHistory(Self.fork(from: 6))

        #expect(
            history.anomalies == [
                .cycle([
                    CycleStep(transaction: 0, reason: .antiDependency(ListValue(2, key: y))),
                    CycleStep(transaction: 1, reason: .realTime),
                    CycleStep(transaction: 3, reason: .antiDependency(ListValue(1, key: x))),
                    CycleStep(transaction: 2, reason: .read(ListValue(1, key: x))),
                ])
            ]
        )
    }

    /// One of the two appended first, whatever the final list is.
    @Test func `a lost update is found if two transactions read the same list, even if it is never read`() throws {
        func history(_ list: [Int64]) throws -> TransactionHistory {
            try TransactionHistory([
                .done(0, 9, .read([], key: x), .append(1, key: x)),
                .done(0, 9, .read(list, key: x), .append(2, key: x)),
            ])
        }

        #expect(try history([]).terms == ["single anti-dependency (G-single)"])
        #expect(try history([1]).terms == [])
    }

    @Test func `a transaction without a response took effect entirely if any part of it was read`() throws {
        func history(_ list: [Int64]) throws -> TransactionHistory {
            try TransactionHistory([
                .open(0, .append(1, key: x), .append(2, key: y)), .done(1, 2, .read([], key: x)),
                .done(3, 4, .read([1], key: x)), .done(5, 6, .read(list, key: y)),
            ])
        }

        #expect(try history([2]).terms == [])
        #expect(try history([]).terms == ["single anti-dependency (G-single-realtime)"])
    }

    @Test func `the shortest cycle is shown, and no other of its kind`() throws {
        let long = (0..<6).map { key in
            RecordedTransaction.done(0, 9, .read([], key: 2 + (key + 1) % 6), .append(1, key: 2 + key))
        }

        let history = try TransactionHistory(long + Self.writeSkew([]))

        guard case .cycle(let steps) = try #require(history.anomalies.first) else {
            Issue.record("no cycle")
            return
        }
        #expect(history.anomalies.count == 1)
        #expect(steps.map(\.transaction) == [6, 7])
        #expect(try TransactionHistory(long).terms == ["anti-dependency cycle (G2)"])
    }

    @Test func `write skew is reported even if the appended values are never read`() throws {
        let history = try TransactionHistory([
            .done(0, 2, .read([], key: 0), .append(1, key: 1)), .done(1, 3, .read([], key: 1), .append(1, key: 0)),
        ])

        #expect(history.terms == ["anti-dependency cycle (G2)"])
    }
}
