package import JobsCore
internal import CoreTypes
package import JobPlan
internal import WireFormat

/// A stored shuffle output, with the metrics of the work that produced it.
package struct StoredOutput: Hashable, Sendable {
    package let output: ShuffleOutput
    package let metrics: WorkMetrics

    /// The result of ``StageTask/takeSummary()``, which is reported once and is not stored with the output.
    package var summary: [UInt8]

    /// The counters of the records that the output covers.
    package var counters: JobCounters

    package init(
        _ output: ShuffleOutput,
        metrics: WorkMetrics,
        summary: [UInt8] = [],
        counters: JobCounters = JobCounters()
    ) {
        self.counters = counters
        self.summary = summary
        self.output = output
        self.metrics = metrics
    }
}

extension StoredOutput {
    /// The label of the output's file, which ends with the counters only if there are any.
    var label: [UInt8] {
        var writer: MessageWriter = MessageWriter()
        self.write(to: &writer)
        if !self.counters.isEmpty { self.counters.write(to: &writer) }
        return writer.bytes
    }

    init(label: [UInt8]) throws(MessageError) {
        var reader: MessageReader = MessageReader(label)
        try self.init(from: &reader)
        if reader.count > 0 { self.counters = try JobCounters(from: &reader) }
    }

    func write(to writer: inout MessageWriter) {
        writer.write(self.output.id.rawValue)
        writer.write(self.output.splits) { split, writer in writer.write(Int64(split.rawValue)) }
        if self.output.splits.isEmpty {
            writer.write(self.output.producer) { producer, writer in
                writer.write(UInt32(producer.stage.rawValue))
                writer.write(UInt32(producer.index))
            }
        }
        self.metrics.write(to: &writer)
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        let id = ShuffleOutput.ID(rawValue: try reader.read())
        let splits = try reader.readArray { reader throws(MessageError) in SplitID(rawValue: try reader.readCount()) }
        var output = ShuffleOutput(id: id, splits: splits)
        if splits.isEmpty, try reader.readFlag() {
            let stage = StageIndex(rawValue: Int(try reader.read(UInt32.self)))
            output = ShuffleOutput(id: id, producer: SubtaskID(stage: stage, index: Int(try reader.read(UInt32.self))))
        }
        self.init(output, metrics: try WorkMetrics(from: &reader))
    }
}

extension JobCounters {
    func write(to writer: inout MessageWriter) {
        writer.write(self.sums.sorted { $0.key < $1.key }) { counter, writer in
            writer.write(counter.key)
            writer.write(UInt64(truncatingIfNeeded: counter.value))
            writer.write(Int64(counter.value >> 64))
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.init()
        let sums: [(String, UInt64, Int64)] = try reader.readArray { reader throws(MessageError) in
            (try reader.readText(), try reader.read(UInt64.self), try reader.read(Int64.self))
        }
        for (name, low, high) in sums { self.add(Int128(high) << 64 | Int128(low), to: name) }
    }
}

extension WorkMetrics {
    func write(to writer: inout MessageWriter) {
        for field in Self.fields { writer.write(self[keyPath: field]) }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.init()
        for field in Self.fields { self[keyPath: field] = try reader.read() }
    }
}
