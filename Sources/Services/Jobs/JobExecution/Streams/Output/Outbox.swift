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
            subtask: subtask,
            validate: self.base.capabilities.validate,
            order: self.order,
            divided: self.division.map { DividedOutboxWriter($0, disk: self.disk, subtask: subtask) }
        )
    }
}

/// A writer that stores the records of one subtask in outbox files.
final class OutboxWriter: StreamWriter {
    typealias Validation = (OutputBlock, Int) throws(ConnectorError) -> Void

    private let disk: any Disk
    private let directory: String
    private let subtask: Int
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
        subtask: Int,
        validate: Validation? = nil,
        order: OutputOrder? = nil,
        divided: DividedOutboxWriter? = nil
    ) {
        (self.order, self.divided) = (order, divided)
        self.validate = validate
        self.disk = disk
        self.directory = directory
        self.subtask = subtask
    }

    private var draft: String { "\(self.directory)/draft-\(self.subtask)-\(self.draftCount)" }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        try self.validate?(records, first)
        self.noteTimes(of: records, from: first)
        do throws(CheckpointError) {
            if let divided {
                try divided.append(records, from: first)
            } else {
                try self.openFile().append(records, from: first)
            }
        } catch {
            throw Self.failure(error)
        }
        return records.count - first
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
        let file = try RecordFileWriter(path: self.draft, on: self.disk)
        self.file = file
        return file
    }

    func flush() throws(ConnectorError) -> Bool { true }

    func endEpoch(_ checkpoint: Int64) throws(ConnectorError) -> [String] {
        do { if let divided { return try divided.endEpoch(checkpoint) } } catch { throw Self.failure(error) }
        guard let file = self.file else { return [] }
        let name = "\(checkpoint)-\(self.subtask)"
        do {
            Failpoint.outboxWritten.reach()
            try file.finish()
            try self.disk.rename(self.draft, to: "\(self.directory)/\(name)")
            try self.disk.synchronizeDirectory(self.directory)
            Failpoint.outboxSynced.reach()
        } catch let error as CheckpointError {
            throw Self.failure(error)
        } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
        self.file = nil
        self.draftCount += 1
        return [name]
    }

    private static func failure(_ error: CheckpointError) -> ConnectorError {
        ConnectorError(.external, retry: .never, "\(error)")
    }

    func close() {
        self.file = nil
        self.divided?.close()
    }
}
