import ConnectorKit
import CoreTypes
import JobPlan
import Testing

@testable import Engine
@testable import WorkerService

/// Tests that generate tables from values of known types, and read them divided among files, splits and threads.
@Suite struct InferringSourceTests {
    @Test(arguments: 0..<UInt64(200))
    func `every cell matches the model, however the table is divided`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let model = Model(&random)
        let source = model.source(&random)
        let splits = TableParts.withWholeTables(source.splits(of: Int64(random.next(in: 20..<400))))
        let wrapped = InferringSource.wrapping(source, decodedBy: model.step, threadCount: random.next(in: 1..<4))
        let coordinator = try #require(wrapped as? InferringSource)
        let worker = try #require(InferringSource.wrapping(source, decodedBy: model.step) as? InferringSource)

        try coordinator.infer(splits.shuffled(using: &random), isCancelled: { false }, noting: { _ in })
        var description = JobDescription()
        coordinator.share(in: &description)
        worker.adoptEvidence(of: description)

        let found = try Self.read(worker, model.step)
        #expect(found == model.expected, "seed \(seed)")
    }

    @Test func `a cancelled scan ends with an error`() throws {
        var random = SplitMix64(seed: 1)
        let model = Model(&random)
        let source = model.source(&random)
        let inferring = try #require(InferringSource.wrapping(source, decodedBy: model.step) as? InferringSource)

        #expect(throws: ConnectorError.self) {
            try inferring.infer(source.splits(of: .max), isCancelled: { true }, noting: { _ in })
        }
    }

    /// Returns the cells of each row, by column name.
    private static func read(_ source: InferringSource, _ step: DecodeStep) throws -> [[String: Cell]] {
        var rows: [[String: Cell]] = []
        var arena = Arena(limitBytes: 1 << 24)
        let block = SourceBlock(capacity: 1 << 16)
        for split in try source.enumerateSplits(framing: .stream, targetBytes: .max) {
            var decoder = RecordDecoder(step)
            decoder.setPlace(source.place(of: split))
            _ = try source.makeReader(for: split, framing: .stream).poll(into: block)
            decoder.begin(block, of: split)
            while try decoder.next(in: &arena) {
                let pairs = decoder.record.pairs
                let cells = stride(from: 0, to: pairs.count, by: 2).map { (pairs[$0].text.string, Cell(pairs[$0 + 1])) }
                rows.append(Dictionary(uniqueKeysWithValues: cells))
            }
        }
        return rows
    }
}

private enum Cell: Equatable {
    case missing
    case boolean(Bool)
    case integer(Int64)
    case float(Double)
    case text(String)

    init(_ value: Value) {
        switch value.tag {
        case .nil: self = .missing
        case .boolean: self = .boolean(value.bits != 0)
        case .integer: self = .integer(value.integer)
        case .float: self = .float(Double(bitPattern: value.bits))
        default: self = .text(value.text.string)
        }
    }
}

private struct Model {
    private typealias Written = (text: String, meant: Cell)

    private let separator: String
    private var columns: [[Written]] = []
    let step: DecodeStep

    init(_ random: inout SplitMix64) {
        let isGerman = random.next(in: 0..<2) == 0
        self.separator = isGerman ? ";" : ","
        var dialect = CSVDialect(hasHeader: true, separator: self.separator.utf8.first)
        dialect.types = .inferred
        self.step = DecodeStep(format: .csv(dialect))
        let rowCount = random.next(in: 1..<40)
        for _ in 0..<random.next(in: 2..<6) {
            let (usual, rare) = (random.next(in: 0..<5), random.next(in: 0..<9))
            let kinds = (0..<rowCount).map { _ in random.next(in: 0..<10) == 0 ? rare : usual }
            self.columns.append(kinds.map { Self.cell(kind: $0, isGerman: isGerman, &random) })
        }
    }

    private static func cell(kind: Int, isGerman: Bool, _ random: inout SplitMix64) -> Written {
        let number = random.next(in: 100..<1_000)
        let (decimal, group) = isGerman ? (",", ".") : (".", ",")
        let text = { (text: String) -> Written in (text, .text(text)) }
        switch kind {
        case 0: return ("-\(number)", .integer(Int64(-number)))
        case 1: return ("\(number)\(decimal)50", .float(Double(number) + 0.5))
        case 2: return ("7\(group)\(number)\(group)000", .integer(Int64(7_000_000 + 1_000 * number)))
        case 3: return number % 2 == 0 ? ("TRUE", .boolean(true)) : ("false", .boolean(false))
        case 4: return (["", "NULL", "n/a"][number % 3], .missing)
        case 5: return text(["0", "+"][number % 2] + "\(number)")
        case 6: return text("0\(decimal)123456789012345678901\(number)")
        case 7: return ("9007199254740993", .integer(9_007_199_254_740_993))
        default: return text(["#DIV/0!", "two\nlines", "2024-03-01", "12 kg"][number % 4])
        }
    }

    var expected: [[String: Cell]] {
        let columns = self.columns.map(Self.expected)
        return columns[0].indices.map { row in
            Dictionary(uniqueKeysWithValues: columns.enumerated().map { ("c\($0)", $1[row]) })
        }
    }

    private static func expected(of column: [Written]) -> [Cell] {
        let cells = column.map(\.meant)
        let present = cells.filter { $0 != .missing }
        let areBooleans = present.allSatisfy { if case .boolean = $0 { true } else { false } }
        let areIntegers = present.allSatisfy { if case .integer = $0 { true } else { false } }
        if !present.isEmpty, areBooleans || areIntegers { return cells }
        let floats = cells.compactMap { cell -> Cell? in
            switch cell {
            case .missing, .float: cell
            case .integer(let integer): Double(exactly: integer).map { .float($0) }
            case .boolean, .text: nil
            }
        }
        return !present.isEmpty && floats.count == cells.count ? floats : column.map { .text($0.text) }
    }

    /// Divides the rows among files, each of which has its own order of columns.
    func source(_ random: inout SplitMix64) -> TextFiles {
        var files: [[UInt8]] = []
        var order: [Int] = []
        for row in self.columns[0].indices {
            if row == 0 || random.next(in: 0..<6) == 0 {
                order = self.columns.indices.shuffled(using: &random)
                files.append(Array((order.map { "c\($0)" }.joined(separator: self.separator) + "\n").utf8))
            }
            let line = order.map { "\"\(self.columns[$0][row].text)\"" }.joined(separator: self.separator)
            files[files.count - 1] += (line + "\n").utf8
        }
        return TextFiles(files: files)
    }
}

private struct TextFiles: Source {
    private final class Reader: SourceReader {
        private var rest: ArraySlice<UInt8>

        init(_ rest: ArraySlice<UInt8>) { self.rest = rest }

        func poll(into block: SourceBlock) -> SourcePoll {
            block.fill(with: Array(self.rest))
            block.position = Int64(self.rest.startIndex)
            self.rest = []
            return block.count > 0 ? .block : .end
        }

        func close() {}
    }

    let files: [[UInt8]]
    let summary = "files"

    func splits(of bytes: Int64) -> [Split] {
        var splits: [Split] = []
        for (number, file) in self.files.enumerated() {
            let (size, length) = (Int64(file.count), min(bytes, Int64(file.count)))
            for start in stride(from: 0, to: size, by: Int(length)) {
                let id = SplitID(rawValue: splits.count)
                splits.append(
                    Split(id: id, resource: "\(number)", start: start, end: min(start + length, size), weightBytes: 1)
                )
            }
        }
        return splits
    }

    func enumerateSplits(framing: Framing, targetBytes: Int64) -> [Split] { self.splits(of: targetBytes) }

    func place(of split: Split) -> SplitPlace? { SplitPlace(file: split.resource) }

    func makeReader(for split: Split, framing: Framing) -> any SourceReader {
        Reader(self.files[Int(split.resource) ?? 0].dropFirst(Int(split.start)))
    }
}
