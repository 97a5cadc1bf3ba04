internal import ConnectorKit
internal import Engine
internal import Platform

/// One subtask's sink writers, with the output blocks that they consume.
struct SinkWriters {
    private struct Entry {
        let sink: WrittenOutput.Sink
        let writer: any StreamWriter
        let block: OutputBlock

        /// The number of this writer among the sink's writers.
        let number: Int

        /// Whether the records count as the stream's main output.
        let isOutput: Bool
        let taps: BlockTaps
        var takenCount = 0
    }

    private var entries: [Entry] = []

    /// The output blocks that have no sink and are therefore discarded.
    private var discarded: [(block: OutputBlock, taps: BlockTaps)] = []

    /// A signal that a writer can continue.
    private let wakeup: Wakeup
    private let taps: StreamTaps

    init(_ wakeup: Wakeup, taps: StreamTaps = StreamTaps()) { (self.wakeup, self.taps) = (wakeup, taps) }

    /// Creates a writer that passes the records of the given block to a sink.
    ///
    /// `number` identifies the writer, because several stages may write to one sink. `taps` replaces the sink's own tap.
    mutating func add(
        _ name: WrittenOutput.Sink,
        to sink: any StreamSink,
        _ block: OutputBlock,
        _ content: SinkContent = .json,
        number: Int,
        isOutput: Bool = false,
        taps: BlockTaps? = nil
    ) throws(ConnectorError) {
        block.partitionCount = try sink.capabilities.partitioning?.availableCount?()
        let writer = try sink.makeStreamWriter(subtask: number, content: content) { [wakeup] in wakeup.signal() }
        let taps: BlockTaps = taps ?? BlockTaps(taps: [self.taps[name.tapName]])
        self.entries.append(
            Entry(sink: name, writer: writer, block: block, number: number, isOutput: isOutput, taps: taps)
        )
    }

    /// Registers a block whose contents are discarded whenever the other blocks are written.
    mutating func discard(_ block: OutputBlock, of name: WrittenOutput.Sink) {
        self.discarded.append((block, BlockTaps(taps: [self.taps[name.tapName]])))
    }

    /// The first problem that currently delays a writer, if any.
    var warning: String? { self.entries.compactMap { $0.writer.warning }.first }

    /// Passes the contents of the blocks to their writers.
    ///
    /// Returns whether everything was accepted, the number of accepted output records, and the total size of the output
    /// blocks that this call started to write.
    mutating func write() throws(EngineError) -> (isDone: Bool, outputCount: Int, outputBytes: Int) {
        var isDone = true
        var outputCount = 0
        var outputBytes = 0
        for (block, taps) in self.discarded where block.count > 0 {
            taps.offer(0..<block.count, of: block)
            block.removeAll()
        }
        for index in self.entries.indices where self.entries[index].block.count > 0 {
            let entry = self.entries[index]
            let taken: Int
            do {
                taken = try entry.writer.write(entry.block, from: entry.takenCount)
            } catch {
                throw .connector(error)
            }
            entry.taps.offer(entry.takenCount..<entry.takenCount + taken, of: entry.block)
            self.entries[index].takenCount += taken
            if entry.isOutput, taken > 0 {
                outputCount += taken
                if entry.takenCount == 0 { outputBytes += entry.block.byteCount }
            }
            if self.entries[index].takenCount == entry.block.count {
                entry.block.removeAll()
                self.entries[index].takenCount = 0
            } else {
                isDone = false
            }
        }
        return (isDone, outputCount, outputBytes)
    }

    /// Flushes the writers, and returns whether all accepted records have been delivered.
    func flush() throws(EngineError) -> Bool {
        var isDone = true
        for entry in self.entries {
            do {
                if try !entry.writer.flush() { isDone = false }
            } catch {
                throw .connector(error)
            }
        }
        return isDone
    }

    /// Ends the writers' epoch, assigning all records accepted so far to the given checkpoint.
    func endEpoch(_ checkpoint: Int64) throws(EngineError) -> [WrittenOutput] {
        var outputs: [WrittenOutput] = []
        for entry in self.entries {
            do {
                outputs += try entry.writer.endEpoch(checkpoint).map {
                    WrittenOutput(sink: entry.sink, subtask: entry.number, token: $0)
                }
            } catch {
                throw .connector(error)
            }
        }
        return outputs
    }

    func close() {
        for entry in self.entries { entry.writer.close() }
    }
}

/// The taps that see the records of an output block.
struct BlockTaps {
    let taps: [RecordTap]
    var form: TappedRecord.Form = .json

    func offer(_ records: Range<Int>, of block: OutputBlock) {
        for tap in self.taps where tap.isWatched {
            tap.offer(records.count) { range in
                range.map { index in
                    unsafe block.withRecord(records.lowerBound + index) { _, value, _ in
                        guard let value = unsafe value else { return .tombstone }
                        guard value.count <= TappedRecord.byteLimit else { return TappedRecord(oversized: value.count) }
                        return unsafe TappedRecord(self.form, Array(value))
                    }
                }
            }
        }
    }
}
