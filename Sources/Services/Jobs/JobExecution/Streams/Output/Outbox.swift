internal import ConnectorKit
internal import Environment
internal import Platform
internal import Storage

/// A sink that buffers records in files until their checkpoint completes, so that they are then delivered exactly once.
///
/// The files are stored in `outbox/` in the stream's state directory, one for each subtask and epoch that wrote
/// anything.
final class OutboxSink: StreamSink, CapableSink {
    private let base: any ExactlyOnceSink
    private let disk: any Disk
    private let directory: String
    private let order: OutputOrder?
    private let division: OutboxDivision?

    init(
        _ base: any ExactlyOnceSink,
        disk: any Disk,
        directory: String,
        order: OutputOrder?,
        division: OutboxDivision? = nil
    ) {
        (self.order, self.division) = (order, division)
        self.base = base
        self.disk = disk
        self.directory = directory
    }

    var summary: String { self.base.summary }
    var sinkCapabilities: SinkCapabilities { self.base.capabilities.wrapped() }

    var recordForm: OutputForm { self.base.recordForm }

    func prepareStream() throws(ConnectorError) {
        try self.base.prepareStream()
        try self.clean(keeping: [])
    }

    func resumeStream(keeping tokens: [String]) throws(ConnectorError) {
        try self.base.resumeStream(keeping: tokens)
        try self.clean(keeping: Set(tokens))
    }

    /// Removes the files left by earlier runs, except those that a checkpoint refers to.
    private func clean(keeping tokens: Set<String>) throws(ConnectorError) {
        do {
            try self.disk.createDirectory(self.directory)
            for name in try self.disk.list(self.directory) where !tokens.contains(name) {
                try self.disk.remove("\(self.directory)/\(name)")
            }
        } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
    }

    func makeStreamWriter(
        subtask: Int,
        content: SinkContent,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> any StreamWriter {
        OutboxWriter(
            disk: self.disk,
            directory: self.directory,
            label: OutboxLabel(writer: subtask),
            validate: self.base.capabilities.validate,
            order: self.order,
            divided: self.division.map {
                DividedOutboxWriter($0, disk: self.disk, label: OutboxLabel(writer: subtask), after: $0.lastNumber)
            }
        )
    }
}

/// The part of an outbox file's name that follows the number of its checkpoint.
struct OutboxLabel: Hashable, Comparable, CustomStringConvertible {
    var writer: Int

    /// The ``KeptOutput/age`` of the due part of a divided checkpoint, or nil for a file that a subtask has written.
    var age: Int?

    var description: String { "\(self.writer)" + (self.age.map { "k\($0)" } ?? "") }

    /// Orders the writers of earlier layouts first.
    static func < (left: Self, right: Self) -> Bool { (right.age ?? -1, left.writer) < (left.age ?? -1, right.writer) }
}

extension OutboxLabel {
    init(token: String) {
        let numbers = token.drop { $0 != "-" }.dropFirst().split(separator: "k").compactMap { Int($0) }
        self.init(writer: numbers.first ?? 0, age: numbers.dropFirst().first)
    }
}

/// A writer that stores the records of one subtask in outbox files.
final class OutboxWriter: StreamWriter {
    typealias Validation = (OutputBlock, Int) throws(ConnectorError) -> Void

    private let disk: any Disk
    private let directory: String
    private let label: OutboxLabel
    private let validate: Validation?
    private let order: OutputOrder?

    /// The writer that replaces ``file`` if several workers deliver the records.
    private let divided: DividedOutboxWriter?
    private var file: RecordFileWriter?
    private var draftCount = 0
    private var hasTimes = false
    private var writtenAt: Int64 = 0

    init(
        disk: any Disk,
        directory: String,
        label: OutboxLabel,
        validate: Validation? = nil,
        order: OutputOrder? = nil,
        divided: DividedOutboxWriter? = nil
    ) {
        (self.order, self.divided) = (order, divided)
        self.validate = validate
        self.disk = disk
        self.directory = directory
        self.label = label
    }

    private var draft: String { "\(self.directory)/draft-\(self.label)-\(self.draftCount)" }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        try self.validate?(records, first)
        self.noteTimes(of: records, from: first)
        do { try self.append(records, from: first) } catch { throw Self.failure(error) }
        return records.count - first
    }

    func append(_ records: OutputBlock, from first: Int) throws(CheckpointError) {
        guard let divided else { return try self.openFile().append(records, from: first) }
        try divided.append(records, from: first)
    }

    /// Orders output without any times by the time at which it is written, as at-least-once output is.
    private func noteTimes(of records: OutputBlock, from first: Int) {
        guard let order = self.order else { return }
        order.noteWritten(records, from: first)
        self.hasTimes = self.hasTimes || (first..<records.count).contains { records.eventTime($0) != .min }
        guard !self.hasTimes else { return }
        self.writtenAt = max(self.writtenAt, SystemWallClock().millisecondsSince1970)
        records.setEventTimes(milliseconds: self.writtenAt, from: first)
    }

    private func openFile() throws(CheckpointError) -> RecordFileWriter {
        if let file = self.file { return file }
        // A division that has failed may have left its draft.
        if self.label.age != nil { try? self.disk.remove(self.draft) }
        let file = try RecordFileWriter(path: self.draft, on: self.disk)
        self.file = file
        return file
    }

    func flush() throws(ConnectorError) -> Bool { true }

    func endEpoch(_ checkpoint: Int64) throws(ConnectorError) -> [String] {
        do { return try self.finish(checkpoint) } catch { throw Self.failure(error) }
    }

    func finish(_ checkpoint: Int64) throws(CheckpointError) -> [String] {
        if let divided { return try divided.endEpoch(checkpoint) }
        guard let file = self.file else { return [] }
        let name = "\(checkpoint)-\(self.label)"
        Failpoint.outboxWritten.reach()
        try file.finish()
        do {
            try self.disk.rename(self.draft, to: "\(self.directory)/\(name)")
            try self.disk.synchronizeDirectory(self.directory)
        } catch {
            throw .disk(error)
        }
        Failpoint.outboxSynced.reach()
        self.file = nil
        self.draftCount += 1
        return [name]
    }

    private static func failure(_ error: CheckpointError) -> ConnectorError {
        ConnectorError(.external, retry: .never, "\(error)")
    }

    func close() {
        if self.file.take() != nil, self.label.age != nil { try? self.disk.remove(self.draft) }
        self.divided?.close()
    }
}
