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
        var takenCount = 0
    }

    private var entries: [Entry] = []

    /// The output blocks that have no sink and are therefore discarded.
    private var discarded: [OutputBlock] = []

    /// A signal that a writer can continue.
    private let wakeup: Wakeup

    init(_ wakeup: Wakeup) {
        self.wakeup = wakeup
    }

    /// Creates a writer that passes the records of the given block to a sink.
    ///
    /// `number` identifies the writer, because several stages may write to one sink.
    mutating func add(
        _ name: WrittenOutput.Sink,
        to sink: any StreamSink,
        _ block: OutputBlock,
        _ content: SinkContent = .json,
        number: Int,
        isOutput: Bool = false
    ) throws(ConnectorError) {
        block.partitionCount = try sink.capabilities.partitioning?.availableCount?()
        let writer = try sink.makeStreamWriter(subtask: number, content: content) { [wakeup] in wakeup.signal() }
        self.entries.append(Entry(sink: name, writer: writer, block: block, number: number, isOutput: isOutput))
    }

    /// Registers a block whose contents are discarded whenever the other blocks are written.
    mutating func discard(_ block: OutputBlock) { self.discarded.append(block) }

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
        for block in self.discarded where block.count > 0 { block.removeAll() }
        for index in self.entries.indices where self.entries[index].block.count > 0 {
            let entry = self.entries[index]
            let taken: Int
            do {
                taken = try entry.writer.write(entry.block, from: entry.takenCount)
            } catch {
                throw .connector(error)
            }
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
