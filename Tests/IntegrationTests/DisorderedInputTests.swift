import Foundation
import Testing

/// Streams over finite files that specify no bound on out-of-orderness.
@Suite struct DisorderedInputTests {
    /// The order of the events in a file.
    enum Order: CaseIterable {
        case sorted
        case newestFirst
        case shuffled
        /// Sorted, except that the earliest event comes last.
        case oneAtTheEnd
    }

    private let folder: TemporaryFolder

    init() throws {
        self.folder = try TemporaryFolder()
    }

    /// Enough events to need many read steps.
    private static let events = ShopEvents(count: 20_000, seed: 11)

    private static func events(in order: Order) -> ShopEvents {
        let sorted = self.events.events.sorted { $0.time < $1.time }
        switch order {
        case .sorted: return ShopEvents(sorted)
        case .newestFirst: return ShopEvents(sorted.reversed())
        case .shuffled:
            var state: UInt64 = 7
            let keyed = sorted.map { event in
                state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
                return (event, state >> 11)
            }
            return ShopEvents(keyed.sorted { $0.1 < $1.1 }.map(\.0))
        case .oneAtTheEnd: return ShopEvents(Array(sorted.dropFirst()) + sorted.prefix(1))
        }
    }

    private static func program(sink: String = "") -> String {
        let program = ShopEvents.program(window: "(tumbling-window \"1 min\")")
            .replacing(":watermark (bounded-out-of-orderness 2000)", with: "")
        return sink.isEmpty ? program : program.replacing("(distributed-path \"out\")", with: sink)
    }

    private static let results = Self.events.results(size: 60_000, slide: 60_000)

    @Test(arguments: Order.allCases, [[], ["--parallelism", "1"], ["--state", "state"]])
    func `windows contain all records of a file, in whatever order they appear`(order: Order, options: [String]) throws
    {
        try self.folder.write(Self.events(in: order).lines, to: "in/events.jsonl")
        try self.folder.write(Self.program(), to: "job.fl")

        let outcome = try WeirProcess(["run", "job.fl"] + options, in: self.folder).wait()

        #expect(outcome.code == 0, "\(outcome.notes)")
        #expect(try self.folder.lines().sorted() == Self.results)
        let tells = outcome.notes.contains("is not ordered by time")
        // If records are out of order from the start, the watermark already lags far enough.
        guard order != .shuffled else { return }
        #expect(tells == (order != .sorted && !options.contains("--state")), "\(outcome.notes)")
    }

    @Test(arguments: Order.allCases)
    func `nothing is shown twice on standard output`(order: Order) throws {
        try self.folder.write(Self.events(in: order).lines, to: "in/events.jsonl")
        try self.folder.write(Self.program(sink: "(stdout)"), to: "job.fl")

        let outcome = try self.folder.run("--quiet")

        #expect(outcome.code == 0, "\(outcome.notes)")
        let lines = outcome.results.split(separator: "\n").map(String.init)
        #expect(lines.sorted() == Self.results)
    }

    @Test func `an explicit watermark still makes records late`() throws {
        try self.folder.write(Self.events(in: .newestFirst).lines, to: "in/events.jsonl")
        let program = Self.program().replacing(":time :ts", with: ":time :ts :watermark (bounded-out-of-orderness 0)")
        try self.folder.write(program, to: "job.fl")

        let outcome = try self.folder.run("--parallelism", "1")

        #expect(outcome.code == 0, "\(outcome.notes)")
        #expect(outcome.notes.contains("  late      "))
        #expect(try self.folder.lines().count < Self.results.count)
    }
}
