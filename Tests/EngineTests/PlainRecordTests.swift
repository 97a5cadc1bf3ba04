import ConnectorKit
import CoreTypes
import EngineTestKit
import SeedKit
import Testing

@testable import Engine

/// Checks that the fast paths for uniform records and uniform results have no observable effect.
@Suite struct PlainRecordTests {
    private static let windows = [
        "(window (tumbling-window 1000) (group-by :user (aggregate :n (count))))",
        "(window (tumbling-window 1000) (group-by :user (aggregate :least (min :x) :sum (sum :x) :most (max :x))))",
        "(window (tumbling-window 1000) (group-by :user (aggregate :first (first :page) :n (count) :mean (mean :x))))",
        "(window (tumbling-window 1000) (group-by [:user :page] (aggregate :n (count))))",
        "(window (sliding-window 3000 1000) (group-by :user (aggregate :n (count) :pages (count-distinct :page))))",
        "(window (sliding-window 3000 1000) (group-by :x (aggregate :sum (sum :x) :last (last :user))))",
        "(window (sliding-window 3000 1000) (group-by :ts (aggregate :sum (sum :x) :pages (count-distinct :page))))",
    ]

    @Test(arguments: Seeds.first(70))
    func `kernels give the same results as the machine processing lines one by one`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let window = Self.windows[Int(seed) % Self.windows.count]
        let strangeness = [0, 2, 30][random.next(in: 0..<3)]
        let blocks = LineMaker(strangeness: strangeness).blocks(&random)

        let found = try PlainRun.result(of: window, blocks, seed: seed, kernelsEnabled: true)
        let expected = try PlainRun.result(of: window, blocks, seed: seed, kernelsEnabled: false)

        #expect(firstDifference(found.lines, expected.lines) == nil, "seed \(seed)")
        #expect(found.metrics == expected.metrics, "seed \(seed)")
        #expect(strangeness > 2 || found.lines.count > 20, "seed \(seed)")
    }

    @Test func `an out-of-range event time is refused even if its window contains it`() throws {
        let text = #"{"user":"a","ts":5}\#n{"user":"a","ts":8640000000000001}\#n"#
        let window = "(window (global-window) (group-by :user (aggregate :n (count))))"

        let result = try PlainRun.result(of: window, [Array(text.utf8)], seed: 0, kernelsEnabled: true)

        #expect(result.metrics.prefix(3) == [2, 1, 1])
    }
}

/// A generator of JSON lines, some of which are unusual.
private struct LineMaker {
    /// The probability of each irregularity, in percent.
    let strangeness: Int

    private static let strangeValues = [
        "null", "true", "-7", "12.5", "1e3", "\"\"", #""a\"b""#, #""\u00e9""#, "\"é\"", "[1,2]", #"{"a":"b"}"#, "007",
        "x",
        "9223372036854775807", "12345678901234567890", "0", "-0", "1234567890123456", "\"a text of many bytes indeed\"",
        "\"fifteen bytes..\"", "\"sixteen bytes...\"", "\"\t\"", "", " 5 ", "\" \"",
    ]

    private func value(_ usual: String, _ random: inout SplitMix64) -> String {
        guard random.chance(percent: self.strangeness) else { return usual }
        return Self.strangeValues[random.next(in: 0..<Self.strangeValues.count)]
    }

    private func line(at time: Int, _ random: inout SplitMix64) -> String {
        let user = random.chance(percent: 50) ? "\(random.next(in: 0..<50))" : "\"user \(random.next(in: 0..<50))\""
        var fields = [
            "\"user\":" + self.value(user, &random),
            "\"page\":" + self.value("\"/page/of/a/shop/\(random.next(in: 0..<9))\"", &random),
            "\"x\":" + self.value("\(random.next(in: 0..<2_000))", &random),
            "\"ts\":" + self.value("\(time)", &random),
        ]
        if random.chance(percent: self.strangeness) { fields.remove(at: random.next(in: 0..<fields.count)) }
        if random.chance(percent: self.strangeness) { fields.append("\"user\":3") }
        if random.chance(percent: self.strangeness) { fields.swapAt(0, fields.count - 1) }
        let space = random.chance(percent: self.strangeness) ? " " : ""
        let end =
            random.chance(percent: self.strangeness) ? ["\r\n", "\n\n", " \n", "x\n"][random.next(in: 0..<4)] : "\n"
        return space + "{" + fields.joined(separator: "," + space) + "}" + end
    }

    func blocks(_ random: inout SplitMix64) -> [[UInt8]] {
        var time = 1_700_000_000_000
        return (0..<random.next(in: 2..<6)).map { _ in
            var text = ""
            for _ in 0..<random.next(in: 50..<500) {
                time += random.next(in: 0..<20)
                let isLate = random.chance(percent: self.strangeness)
                text += self.line(at: time - random.next(in: 0..<(isLate ? 5_000 : 100)), &random)
            }
            return Array(text.utf8)
        }
    }
}

/// A processor over blocks of lines, which the test steps manually.
private struct PlainRun {
    /// The output lines, sorted.
    var lines: [String] = []

    /// The numbers of records, pairs, rejected records and late records, and the largest event time.
    var metrics: [Int] = []

    static func result(
        of window: String,
        _ blocks: [[UInt8]],
        seed: UInt64,
        kernelsEnabled: Bool
    ) throws -> PlainRun {
        let stream = try TextStream.compiled(window, kernelsEnabled: kernelsEnabled)
        var random = SplitMix64(seed: seed)
        var map = stream.makeMapStage()
        var keeper = stream.makeWindowStage(subtask: 0, form: .lines)
        let number = map.addSplit(named: "lines", latest: WatermarkTracker.none)
        if random.chance(percent: 50) { map.handOverTables() }
        let split = Split(id: SplitID(rawValue: 0), resource: "lines", start: 0, end: nil, weightBytes: 0)
        var run = PlainRun()
        var position: Int64 = 0
        for bytes in blocks {
            let block = SourceBlock(capacity: bytes.count)
            unsafe UnsafeMutableRawBufferPointer(start: block.base, count: bytes.count).copyBytes(from: bytes)
            (block.count, block.position) = (bytes.count, position)
            position += Int64(bytes.count)
            map.begin(block, of: split, number: number)
            while try map.step() {}
            map.advance(isComplete: false, isForced: random.chance(percent: 50))
            try run.deliver(map.takeReady(), to: &keeper)
        }
        try map.endSplit(number)
        map.advance(isComplete: true, isForced: true)
        map.end()
        try run.deliver(map.takeReady(), to: &keeper)
        run.lines.sort()
        let metrics = map.metrics
        run.metrics = [
            metrics.records, metrics.pairs, metrics.rejected, keeper.lateCount, Int(map.clock.latest(of: number)),
        ]
        return run
    }

    private mutating func deliver(_ elements: [RoutedElement], to keeper: inout WindowStage) throws {
        for routed in elements {
            switch routed.element {
            case .slice(let start, let batch, let merged): try keeper.receive(batch, slice: start, merged: merged)
            case .tables(let tables): try keeper.receive(tables)
            case .timed(let batch): try keeper.receiveTimed(batch)
            case .watermark(let watermark): keeper.advance(to: watermark)
            case .tick(let now): keeper.pass(clock: now)
            case .external, .notice, .idle, .barrier, .end: break
            }
            while try keeper.step() {}
        }
        unsafe keeper.output.withBytes(from: 0) { bytes in
            self.lines += unsafe String(decoding: bytes, as: UTF8.self).split(separator: "\n").map(String.init)
        }
        keeper.output.removeAll()
    }
}
