package import ConnectorKit
package import JobPlan

/// A writer for the partitions of one subtask.
///
/// It writes them in ascending order, each to its own output part.
package struct PartitionWriter: ~Copyable {
    private let sink: any Sink
    private let attempt: Int
    private let last: Int
    private var formatter: PairFormatter
    private var writer: (any SinkWriter)?
    private var partition: Int

    /// The output parts of the completed partitions.
    package private(set) var parts: [SinkPart] = []
    package private(set) var pairCount = 0

    private static let flushBytes = 128 << 10

    package init(
        sink: any Sink,
        attempt: Int,
        partitions: Range<Int>,
        format: RecordFormat,
        warnings: DataWarnings? = nil
    ) {
        self.sink = sink
        self.attempt = attempt
        self.partition = partitions.lowerBound
        self.last = partitions.upperBound
        self.formatter = PairFormatter(format: format, warnings: warnings)
    }

    /// Advances to `partition`, completing all earlier partitions.
    mutating func move(to partition: Int) throws(EngineError) {
        while self.partition < partition { try self.completePartition() }
    }

    @inline(__always)
    mutating func write(key: Value, value: Value) throws(EngineError) {
        do {
            try self.formatter.append(key: key, value: value)
        } catch {
            throw self.formatter.failure(error, "a result")
        }
        self.pairCount &+= 1
        if self.formatter.count >= Self.flushBytes { try self.flush() }
    }

    /// Completes all remaining partitions.
    mutating func finish() throws(EngineError) {
        try self.move(to: self.last)
    }

    private mutating func flush() throws(EngineError) {
        try self.formatter.flush(to: try self.openWriter())
    }

    private mutating func openWriter() throws(EngineError) -> any SinkWriter {
        if let writer = self.writer { return writer }
        do {
            let writer = try self.sink.makeWriter(
                partition: self.partition,
                attempt: self.attempt,
                contentType: self.formatter.content
            )
            self.writer = writer
            return writer
        } catch {
            throw .connector(error)
        }
    }

    private mutating func completePartition() throws(EngineError) {
        let writer = try self.openWriter()
        // One header is enough for an empty result.
        if self.partition == 0 { self.formatter.addMissingHeader() }
        try self.formatter.flush(to: writer)
        do {
            self.parts.append(try self.formatter.finish(writer))
        } catch {
            throw .connector(error)
        }
        self.writer = nil
        self.formatter.beginPart()
        self.partition += 1
    }

    /// Discards the partition that is being written.
    mutating func discard() {
        self.writer?.discard()
        self.writer = nil
    }
}
