internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import Expressions
internal import Platform
internal import Storage
internal import StreamFormats
internal import StreamQuery
internal import TableFormats
internal import TableKit

/// A reader that replays a table's changes from the beginning, up to a checkpoint's positions or to the current end.
final class TableReplay {
    typealias Receiver = (ChangeBatch) throws(QueryError) -> Void

    /// The idle timeout in milliseconds, after which a source is considered unavailable.
    private static let silenceLimit: Int64 = 30_000
    private static let pollMilliseconds: Int64 = 20

    private let table: StreamInputTable
    private let fields: [Int]
    private let decoder: ChangeDecoder
    /// The positions at which to stop, keyed by split name, or nil to read all records.
    private let ends: [(name: String, position: Int64)]?
    /// The evaluator for the event-time expression, if the stream rejects rows without an event time.
    private let time: Evaluator?
    /// The greatest event time so far in each split, in microseconds.
    private var latestTimes: [Int: Int64] = [:]
    /// Whether a row was further out of order in its split than the watermark allows, so that it may have been late.
    private(set) var isDisordered = false

    init(_ table: StreamInputTable, fields: [Int], ends: [(name: String, position: Int64)]?) throws(QueryError) {
        self.table = table
        self.fields = fields
        self.decoder = try table.makeDecoder(fields: fields)
        self.ends = ends
        let watermark = table.streaming.changes == .appends ? table.streaming.watermark : nil
        self.time = try watermark.map { watermark throws(QueryError) in
            let time = watermark.expression ?? .column(watermark.field, table.fields[watermark.field].type)
            return try Evaluator([
                time.replacingColumns { id, type in fields.firstIndex(of: id).map { .column($0, type) } }
            ])
        }
    }

    func read(_ connectors: any ConnectorResolver, receive: Receiver) throws(QueryError) {
        var call = self.table.sourceSettings
        guard self.table.connector.traits.isReplayable else {
            throw self.failure("the connector '\(self.table.connector.name)' cannot read earlier records again")
        }
        if self.ends == nil {
            let options = call.options.filter { $0.key != "from" }
            call = ConnectorSettings(name: call.name, arguments: call.arguments, options: options)
        }
        guard call.options["from", default: .string("earliest")] == .string("earliest") else {
            throw self.failure(
                "it does not start at the earliest record, and checkpoints do not store its start position"
            )
        }
        do {
            let source = try self.table.makeSource(call, fields: self.fields, connectors: connectors)
            if let messages = source as? any StreamSource, !self.table.streaming.isBounded {
                try self.readMessages(messages, receive)
            } else if source is any StreamSource || source.capabilities.variants.pipeStream?() != nil {
                throw self.failure("a pipe can be read only once")
            } else {
                try self.readFiles(source, receive)
            }
        } catch {
            throw error as? QueryError ?? self.failure((error as? ConnectorError)?.message ?? "\(error)")
        }
    }

    /// Reads the messages that a checkpoint keeps for the table, which follow those that it has delivered.
    func read(_ kept: KeptOutput, in checkpoint: VerifiedCheckpoint, receive: Receiver) throws(QueryError) {
        guard let store = checkpoint.store else {
            throw .undecided("cannot fetch the output that the checkpoint keeps: \(checkpoint.fetchProblem)")
        }
        do {
            try kept.read(in: checkpoint.manifest, of: store) { records in
                let block = MessageBlock(capacity: 1)
                for index in 0..<records.count {
                    let result = unsafe records.withRecord(index) { key, value, _ in
                        block.removeAll()
                        unsafe block.append(
                            StreamMessage(value: value, key: key, timestamp: nil, position: 0, split: 0)
                        )
                        self.decoder.begin(block)
                        return Result { try self.decode(receive) { _ in 0 } }
                    }
                    _ = try result.get()
                }
            }
        } catch {
            throw error as? QueryError ?? .undecided("cannot read the output that the checkpoint keeps: \(error)")
        }
    }

    private func failure(_ reason: String) -> QueryError {
        .undecided("cannot read '\(self.table.streaming.name)' from its start: \(reason)")
    }

    private func readFiles(_ source: any Source, _ receive: Receiver) throws {
        // A split name consists of the file name and the start offset, joined by "@".
        var ranges: [String: [Range<Int64>]] = [:]
        for (name, position) in self.ends ?? [] {
            guard let mark = name.lastIndex(of: "@"), let start = Int64(name[mark...].dropFirst()) else {
                throw self.failure("the checkpoint refers to the unknown split '\(name)'")
            }
            if position > start { ranges[String(name[..<mark]), default: []].append(start..<position) }
        }
        let block = SourceBlock(capacity: 1 << 20)
        block.acceptsOversizedLines = true
        for split in try source.enumerateSplits(framing: self.table.framing, targetBytes: 1 << 50) {
            guard let wanted = self.ends == nil ? [0..<Int64.max] : ranges.removeValue(forKey: split.resource) else {
                continue
            }
            let reader = try source.makeReader(for: split, framing: self.table.framing)
            defer { reader.close() }
            let end = wanted.map(\.upperBound).max() ?? 0
            var reached: Int64 = 0
            while reached < end, try reader.poll(into: block) == .block {
                self.decoder.begin(block, of: split)
                let consumed = try self.decode(receive) { offset in
                    wanted.contains { $0.contains(block.position + Int64(offset)) } ? split.id.rawValue : nil
                }
                reached = block.position + Int64(consumed)
            }
            guard reached >= end || self.ends == nil else {
                throw self.failure("the file '\(split.resource)' is shorter than it was at the checkpoint")
            }
        }
        if let lost = ranges.keys.min() { throw self.failure("the file '\(lost)' no longer exists") }
    }

    private func readMessages(_ source: any StreamSource, _ receive: Receiver) throws {
        var splits = try source.discoverSplits()
        var ends = splits.map { _ in Int64.max }
        if let known = self.ends?.filter({ $0.position > 0 }) {
            let byTitle = Dictionary(splits.map { (source.title(ofSplit: $0.name), $0) }) { $1 }
            var seen: Set<String> = []
            splits = try known.map { end in
                let title = source.title(ofSplit: end.name)
                guard let split = byTitle[title], seen.insert(title).inserted else {
                    let isRemote = source.capabilities.followsFiles && NodePath(title) != nil
                    throw self.failure(
                        "'\(title)' \(isRemote ? "is on the disk of a node, which this command cannot read" : "has been removed or replaced")"
                    )
                }
                return split
            }
            ends = known.map(\.position)
        }
        let titles = splits.map { source.title(ofSplit: $0.name) }
        if let cut = splits.firstIndex(where: { $0.position > 0 }) {
            throw self.failure("the records of '\(titles[cut])' before offset \(splits[cut].position) were deleted")
        }
        let (wakeup, block) = (Wakeup(), MessageBlock(capacity: 4_096))
        let reader = try source.makeStreamReader { wakeup.signal() }
        defer { reader.close() }
        try reader.add(splits)
        var (next, pending, silence) = (splits.map(\.position), Set(splits.indices), Int64(0))
        while !pending.isEmpty {
            block.removeAll()
            try reader.poll(into: block)
            self.decoder.begin(block)
            try self.decode(receive) { block[$0].position < ends[block[$0].split] ? block[$0].split : nil }
            for index in 0..<block.count where next[block[index].split] < ends[block[index].split] {
                next[block[index].split] = block[index].position + 1
            }
            for split in pending {
                let isAtEnd = reader.advance(of: split) == .caughtUp && reader.endPosition(of: split) == next[split]
                guard next[split] >= ends[split] || isAtEnd else { continue }
                guard next[split] == ends[split] || self.ends == nil else {
                    throw self.failure("'\(titles[split])' no longer has the last record that the job had read")
                }
                pending.remove(split)
                try reader.setPaused(split, true)
            }
            silence = block.count > 0 ? 0 : silence + Self.pollMilliseconds
            guard silence < Self.silenceLimit else {
                throw self.failure(reader.warning ?? "timed out while waiting for more records")
            }
            if block.count == 0, !pending.isEmpty { wakeup.wait(milliseconds: Self.pollMilliseconds) }
        }
    }

    /// Decodes the current block, and passes on the changes from the selected records unless the stream would reject
    /// them.
    ///
    /// `split` returns the split of a selected record, and nil for any other. The result is the number of positions that
    /// the block covers.
    @discardableResult
    private func decode(_ receive: Receiver, split: (Int) -> Int?) throws(QueryError) -> Int {
        var consumed = 0
        while let decoded = try self.decoder.next() {
            consumed = decoded.consumed
            let skips = self.ends != nil && self.table.onError != .fail
            if let rejected = decoded.rejected.first(where: { split($0.record) != nil && (!skips || $0.isTruncation) })
            {
                throw self.failure("it has a malformed record: \(rejected.reason)")
            }
            let rows = decoded.changes.rows
            var kept = (0..<rows.count).filter { split(Int(decoded.records.rows[$0])) != nil }
            if let time, !kept.isEmpty {
                let times = try? time.evaluate(rows)[0]
                kept = kept.filter { row in
                    let value = times?[row] ?? (try? time.evaluate(rows[row..<row + 1])[0][0])
                    guard case .int64(let microseconds)? = value else { return false }
                    self.observe(microseconds, in: split(Int(decoded.records.rows[row])) ?? 0)
                    return true
                }
            }
            if !kept.isEmpty { try receive(decoded.changes.gathered(Selection(kept))) }
        }
        return consumed
    }

    private func observe(_ time: Int64, in split: Int) {
        let (latest, delay) = (max(self.latestTimes[split] ?? time, time), self.table.streaming.watermark?.delay ?? 0)
        self.latestTimes[split] = latest
        if Int128(latest) - Int128(time) > Int128(delay) * 1_000 { self.isDisordered = true }
    }
}
