package import JobsCore
internal import CoreTypes
internal import WireFormat

/// A stored shuffle output, with the metrics of the work that produced it.
package struct StoredOutput: Hashable, Sendable {
    package let output: ShuffleOutput
    package let metrics: WorkMetrics

    /// The result of ``StageTask/takeSummary()``, which is reported once and is not stored with the output.
    package var summary: [UInt8]

    package init(_ output: ShuffleOutput, metrics: WorkMetrics, summary: [UInt8] = []) {
        self.summary = summary
        self.output = output
        self.metrics = metrics
    }
}

extension StoredOutput {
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

extension WorkMetrics {
    func write(to writer: inout MessageWriter) {
        for field in Self.fields { writer.write(self[keyPath: field]) }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.init()
        for field in Self.fields { self[keyPath: field] = try reader.read() }
    }
}
