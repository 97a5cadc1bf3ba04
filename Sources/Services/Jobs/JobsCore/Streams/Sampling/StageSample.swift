package import WireFormat

/// A request for the records that have passed some stages of a job since the watcher's previous request.
package struct SampleRequest: Hashable, Sendable {
    /// A random number that identifies the watcher.
    package let watcher: UInt64

    /// The stage as the user has named it, or nothing for the outputs.
    package let stage: String
    package let conditions: [String]
    package let text: String

    /// The taps that ``stage`` selects in one stream, which the process that manages the stream determines.
    package var taps: [String] = []

    package init(watcher: UInt64, stage: String, conditions: [String], text: String) {
        (self.watcher, self.stage, self.conditions, self.text) = (watcher, stage, conditions, text)
    }

    /// Whether the request selects only outputs: those of all streams, or those of the stream before the slash.
    package var isOfOutputs: Bool { self.stage.isEmpty || self.stage.hasSuffix("/") }

    package func write(to writer: inout MessageWriter) {
        writer.write(self.watcher)
        for text in [self.stage, self.text] { writer.write(text) }
        for texts in [self.conditions, self.taps] { writer.write(texts) { $1.write($0) } }
    }

    package init(from reader: inout MessageReader) throws(MessageError) {
        (self.watcher, self.stage, self.text) = (try reader.read(), try reader.readText(), try reader.readText())
        (self.conditions, self.taps) = (try reader.readTexts(), try reader.readTexts())
    }
}

/// The records that have been sampled for one watcher.
package struct StageSample: Hashable, Sendable, Codable {
    package struct Record: Hashable, Sendable, Codable {
        package var stage: String
        package let json: String

        package init(stage: String, json: String) { (self.stage, self.json) = (stage, json) }
    }

    /// The limits of one sample; the last record may exceed the second.
    private static let recordLimit: Int = 500
    private static let byteLimit: Int = 256 << 10

    package private(set) var records: [Record] = []

    /// The number of records that the filter has refused.
    package var filteredCount: Int64 = 0

    /// The number of records that were left out because of the limits.
    package var skippedCount: Int64 = 0

    /// The stages that can be watched, and those that are; both are empty until a stream has answered.
    package var stages: [String] = []
    package var selected: [String] = []

    package init(_ records: [Record] = []) { self.add(records) }

    private mutating func add(_ records: [Record]) {
        var byteCount: Int = self.records.reduce(0) { $0 + $1.json.utf8.count }
        for record in records {
            guard self.records.count < Self.recordLimit, byteCount < Self.byteLimit else {
                self.skippedCount &+= 1
                continue
            }
            self.records.append(record)
            byteCount += record.json.utf8.count
        }
    }

    /// Appends a later sample, as far as the limits allow.
    package mutating func add(_ other: StageSample) {
        self.add(other.records)
        self.filteredCount &+= other.filteredCount
        self.skippedCount &+= other.skippedCount
        if !other.stages.isEmpty { (self.stages, self.selected) = (other.stages, other.selected) }
    }

    /// Combines the samples of a job's streams, whose stages get the stream's name if there are several.
    package init(ofStreams samples: [(stream: String, sample: StageSample)]) {
        self.init()
        for (stream, var sample) in samples {
            let name = { (stage: String) in samples.count > 1 ? "\(stream)/\(stage)" : stage }
            for index in sample.records.indices { sample.records[index].stage = name(sample.records[index].stage) }
            sample.stages = self.stages + sample.stages.map(name)
            sample.selected = self.selected + sample.selected.map(name)
            self.add(sample)
        }
    }

    package func write(to writer: inout MessageWriter) {
        writer.write(self.records) { record, writer in
            writer.write(record.stage)
            writer.write(record.json)
        }
        for count in [self.filteredCount, self.skippedCount] { writer.write(count) }
        for names in [self.stages, self.selected] { writer.write(names) { $1.write($0) } }
    }

    package init(from reader: inout MessageReader) throws(MessageError) {
        self.records = try reader.readArray { reader throws(MessageError) in
            Record(stage: try reader.readText(), json: try reader.readText())
        }
        (self.filteredCount, self.skippedCount) = (try reader.read(), try reader.read())
        (self.stages, self.selected) = (try reader.readTexts(), try reader.readTexts())
    }
}

extension MessageReader {
    fileprivate mutating func readTexts() throws(MessageError) -> [String] {
        try self.readArray { reader throws(MessageError) in try reader.readText() }
    }
}
