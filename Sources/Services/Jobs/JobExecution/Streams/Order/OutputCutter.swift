internal import ConnectorKit
internal import Environment
private import Locks
internal import Platform
internal import Storage
internal import WorkerService

/// The division of one process's pending output for a sink into the records that are due and those that are kept.
///
/// It changes none of its input, so a checkpoint that fails afterwards leaves that input to the next one.
///
/// Isolation: one thread at a time.
final class OutputCutter: Sendable {
    /// The records of one writer, in the order in which they were written.
    private struct Sequence {
        var result: KeptOutput
        var kept: KeptOutput?
        var tokens: [String] = []
    }

    private let directory: String
    private let division: OutboxDivision?
    private let memoryBytes: Int

    /// The files of the last division, which are obsolete unless its checkpoint has been committed.
    private let written = Mutex<(checkpoint: Int64, tokens: [String])>((0, []))

    init(directory: String, division: OutboxDivision?, memoryBytes: Int) {
        self.directory = division.map { $0.files.outbox(of: $0.sink) } ?? directory
        self.division = division
        self.memoryBytes = memoryBytes
    }

    /// Returns a manifest with the files that the checkpoint delivers, and the output that it keeps in `store`.
    func perform(_ order: CutOrder, store: any BlobStore, restored: (any BlobStore)?) throws -> CheckpointManifest {
        let last = self.written.withLock { exchange(&$0, with: (order.pending.number, [])) }
        for token in last.tokens where last.checkpoint > order.committed { self.remove(token) }
        let source = order.committed == 0 ? restored ?? store : store
        var result = order.pending.blank
        for sequence in Self.sequences(of: order) {
            let tokens = try self.cut(sequence, order, from: source, to: store, &result)
            result.deliveries += tokens.map {
                .init(sink: order.sink.rawValue, subtask: sequence.result.writer, token: $0)
            }
        }
        return result
    }

    private static func sequences(of order: CutOrder) -> [Sequence] {
        let make = { KeptOutput(sink: order.sink.rawValue, writer: $0, age: $1, layout: order.layout) }
        var sequences = order.previous.keptOutput.map {
            Sequence(result: make($0.writer, $0.age + ($0.layout == order.layout ? 0 : 1)), kept: $0)
        }
        for output in order.pending.deliveries {
            let result = make(output.subtask, 0)
            if let index = sequences.firstIndex(where: { $0.result == result }) {
                sequences[index].tokens.append(output.token)
            } else {
                sequences.append(Sequence(result: result, tokens: [output.token]))
            }
        }
        return sequences
    }

    private func cut(
        _ sequence: Sequence,
        _ order: CutOrder,
        from source: any BlobStore,
        to store: any BlobStore,
        _ manifest: inout CheckpointManifest
    ) throws -> [String] {
        let (number, kept) = (manifest.number, sequence.result)
        let label = OutboxLabel(writer: kept.writer, age: kept.age)
        let divided = self.division.map { DividedOutboxWriter($0, disk: LocalDisk(), label: label, after: number - 1) }
        let due = OutboxWriter(disk: LocalDisk(), directory: self.directory, label: label, divided: divided)
        defer { due.close() }
        // The records of an earlier layout leave together, because any other writer may now have their keys.
        let cut = kept.age > 0 && order.cut > .min ? .max : order.cut
        var filter = DueFilter(kept, cut: cut, memoryBytes: self.memoryBytes)
        let divide = { (blob: StateBlobWriter?) in
            let receive = { (block: OutputBlock) in
                let chunk = filter.divide(block)
                if !chunk.isEmpty { try blob?.append(chunk, ofPiece: 0) }
                if filter.due.count > 0 { try due.append(filter.due, from: 0) }
            }
            try sequence.kept?.read(in: order.previous, of: source, receive)
            for token in sequence.tokens { try self.read(token, receive) }
        }
        if cut == .max {
            try divide(nil)
        } else {
            let blob = try store.writeBlob(of: kept.owner, checkpoint: number, isSavepoint: manifest.isSavepoint) {
                blob throws(CheckpointError) in
                do { try divide(blob) } catch { throw CheckpointError(error) }
            }
            if filter.kept.count > 0 { manifest.add(filter.kept, in: blob) }
        }
        let tokens = try due.finish(number)
        self.written.withLock { $0.tokens += tokens }
        return tokens
    }

    private func read(_ token: String, _ receive: (OutputBlock) throws -> Void) throws {
        let (name, copy, block) = (DividedFileName(token), token + ".new", OutputBlock())
        defer { if name != nil { self.remove(copy) } }
        let own = ShareDirectory(on: LocalDisk(), path: self.directory)
        try name?.extract(writer: nil, from: [own], to: "\(self.directory)/\(copy)", on: LocalDisk())
        var reader = RecordFileReader(paths: ["\(self.directory)/\(name == nil ? token : copy)"], on: LocalDisk())
        repeat {
            try reader.read(into: block, bytesLimit: RecordCursor.blockBytes)
            try receive(block)
        } while block.count > 0
    }

    private func remove(_ name: String) { try? LocalDisk().remove("\(self.directory)/\(name)") }
}

/// The rule by which a writer's records are due: none is newer than the cut, or follows a kept record with its key.
private struct DueFilter {
    private static let bytesPerKey: Int = 16

    let due: OutputBlock = OutputBlock()
    private(set) var kept: KeptOutput
    private let cut: Int64
    private let keyLimit: Int
    private let now: Int64 = SystemWallClock().millisecondsSince1970
    private var keptKeys: Set<Int> = []

    /// The time of the last record, which also applies to a record without a usable time.
    private var time: Int64 = .min

    init(_ kept: KeptOutput, cut: Int64, memoryBytes: Int) {
        self.kept = kept
        self.cut = cut
        self.keyLimit = memoryBytes / Self.bytesPerKey
    }

    /// Replaces ``due`` with the due records of a block, and returns the encoding of the others.
    mutating func divide(_ block: OutputBlock) -> [UInt8] {
        var bytes: [UInt8] = []
        self.due.removeAll()
        for index in 0..<block.count {
            let time = block.eventTime(index)
            if time != .min, time <= self.now + RecordCursor.leadLimit { self.time = min(time, self.now) }
            // The lowest cut also keeps the records without a time, which could overtake those of an earlier layout.
            let isAhead = self.time > self.cut || self.cut == .min
            let key = isAhead || !self.keptKeys.isEmpty ? block.hashOfKey(index) : nil
            let isFull = self.keptKeys.count >= self.keyLimit
            guard isAhead || key.map({ isFull || self.keptKeys.contains($0) }) == true else {
                self.due.append(index, of: block)
                continue
            }
            if let key, !isFull { self.keptKeys.insert(key) }
            RecordEntries.append(index, of: block, to: &bytes)
            (self.kept.newest, self.kept.count) = (max(self.kept.newest, self.time), self.kept.count + 1)
        }
        return bytes
    }
}

extension ConnectorError {
    /// Describes the failure of a division, which the next checkpoint may repeat only if a disk was full.
    init(cutting error: any Error) {
        var isFull = false
        if case .disk(let cause)? = error as? CheckpointError { isFull = cause.reason == .noSpace }
        self = error as? Self ?? Self(.external, retry: isFull ? .after(.seconds(1)) : .never, "\(error)")
    }
}
