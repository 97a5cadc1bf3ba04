internal import ConnectorKit
internal import Engine
internal import FluentSyntax
internal import JobPlan

/// A reader that returns a job's output one record at a time, for `job:get-results`.
///
/// Text records are returned as `[key value]`, with the types that the result has recorded. JSON and CSV records are
/// returned as they were written.
final class ResultReader {
    private let source: any Source
    private let format: RecordFormat
    let range: SourceRange
    private var splits: [Split] = []
    private var nextSplit = 0
    private var reader: (any SourceReader)?
    private let block = SourceBlock(capacity: 256 << 10)
    private var position = 0
    private var shape = TextShape()

    init(
        _ definition: JobDefinition,
        connectors: any ConnectorResolver,
        at range: SourceRange
    ) throws(EvaluationError) {
        guard definition.output.traits.contains(.files) else {
            throw EvaluationError(
                .host(message: "the results of a job can be read only if its output is a distributed-path"),
                at: range
            )
        }
        guard definition.output.settings(overwriting: false).texts("partition-by") == nil else {
            let message =
                "the results of a job cannot be read if it has :partition-by; read them with :folders true in another job"
            throw EvaluationError(.host(message: message), at: range)
        }
        let paths = definition.output.arguments.map { SettingValue($0) }
        let format = definition.output.settings(overwriting: false).text("format") ?? "text"
        let options = OptionDeclaration.formats.contains(format) ? [:] : ["format": SettingValue.string(format)]
        self.format = definition.sinkFormat
        self.range = range
        do {
            self.source = try connectors.makeSource(
                ConnectorSettings(name: "distributed-files", arguments: paths, options: options)
            )
            self.splits = try self.source.enumerateSplits(framing: Self.framing, targetBytes: .max)
        } catch {
            throw EvaluationError(.host(message: error.message), at: range)
        }
    }

    private static let framing = Framing.lines(lengthLimit: 256 << 20)

    /// The shape of a stored result that has recorded none.
    private static let assumedShape = TextShape(key: [.number, .collection], value: [.number, .collection])

    func rewind() throws(EvaluationError) {
        self.reader?.close()
        self.reader = nil
        self.nextSplit = 0
        self.block.count = 0
        self.position = 0
    }

    func next(in arena: inout Arena) throws(EvaluationError) -> Value? {
        do {
            while self.position >= self.block.count {
                guard try self.fill() else { return nil }
            }
        } catch {
            throw EvaluationError(.host(message: error.message), at: self.range)
        }
        guard let value = try self.value(of: self.line(), in: &arena) else {
            throw EvaluationError(.memoryLimit(bytes: Int64(arena.limitBytes)), at: self.range)
        }
        return value
    }

    /// Reads the next block.
    ///
    /// Returns false at the end of the last output file.
    private func fill() throws(ConnectorError) -> Bool {
        guard let reader = self.reader else {
            guard self.nextSplit < self.splits.count else { return false }
            self.reader = try self.source.makeReader(for: self.splits[self.nextSplit], framing: Self.framing)
            let recorded = self.source.place(of: self.splits[self.nextSplit])?.shape ?? []
            self.shape = recorded.isEmpty ? Self.assumedShape : recorded
            self.nextSplit += 1
            return true
        }
        self.position = 0
        if try reader.poll(into: self.block) == .end {
            reader.close()
            self.reader = nil
            self.block.count = 0
        }
        return true
    }

    private func line() -> Bytes {
        let start = unsafe UnsafePointer(self.block.base.assumingMemoryBound(to: UInt8.self)) + self.position
        var count = 0
        while self.position + count < self.block.count, unsafe start[count] != UInt8(ascii: "\n") { count += 1 }
        self.position += count + 1
        return unsafe Bytes(start: start, count: count)
    }

    /// Parses a line.
    ///
    /// Returns nil if the arena is full.
    private func value(of line: Bytes, in arena: inout Arena) throws(EvaluationError) -> Value? {
        switch self.format {
        case .json, .typed:
            // A line that is not valid JSON is returned as a string.
            return (try? JSONReader.read(line, in: &arena)) ?? arena.makeText(.string, copying: line)
        case .text:
            guard let tab = line.firstIndex(of: Self.tab, from: 0) else {
                return arena.makeText(.string, copying: line)
            }
            guard let key = try self.field(line.slice(0, tab), among: self.shape.key, in: &arena),
                let value = try self.field(line.slice(tab + 1, line.count), among: self.shape.value, in: &arena),
                let pair = arena.makeElements(2)
            else { return nil }
            pair[0] = key
            pair[1] = value
            return Value(.list, of: pair)
        case .csv, .bytes, .stored:
            return arena.makeText(.string, copying: line)
        }
    }

    private static let tabBytes: StaticString = "\t"
    private static var tab: Bytes { unsafe Bytes(start: Self.tabBytes.utf8Start, count: 1) }

    private func field(
        _ text: Bytes,
        among kinds: TextShape.Kinds,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value? {
        guard TextField.isAmbiguous(text, among: kinds) else {
            return TextField.value(of: text, among: kinds, in: &arena)
        }
        let message =
            "cannot read '\(text.string.prefix(40))' from '\(self.source.summary)': the job has emitted both strings "
            + "and other values that are written in this way; give its output :format 'json"
        throw EvaluationError(.host(message: message), at: self.range)
    }
}
