internal import ConnectorKit
internal import Environment
private import Locks
internal import Platform
internal import Storage
internal import WorkerService

/// The rule by which one process divides the pending output of a sink among the workers that will deliver it.
///
/// Isolation: any thread.
final class OutboxDivision: Sendable {
    let sink: WrittenOutput.Sink
    let files: WorkerFiles

    /// The partitions of the sink, or nil if each worker stages its own records.
    let partitioning: OutputPartitioning?
    let writerCount: Int

    /// The number of partitions for the next epoch, and the highest checkpoint number before this run.
    private let numbers = Mutex<(partitionCount: Int, lastNumber: Int64)>((0, 0))

    init(_ sink: WrittenOutput.Sink, _ files: WorkerFiles, partitioning: OutputPartitioning?, workerCount: Int) {
        (self.sink, self.files, self.partitioning) = (sink, files, partitioning)
        self.writerCount = partitioning == nil ? 1 : min(workerCount, DividedFileName.writerLimit)
    }

    var partitionCount: Int {
        get { self.numbers.withLock { $0.partitionCount } }
        set { self.numbers.withLock { $0.partitionCount = newValue } }
    }

    var lastNumber: Int64 {
        get { self.numbers.withLock { $0.lastNumber } }
        set { self.numbers.withLock { $0.lastNumber = newValue } }
    }
}

/// A writer that stores one subtask's records of each epoch in a file with a section for each worker that delivers them.
final class DividedOutboxWriter {
    private let division: OutboxDivision
    private let disk: any Disk
    private let label: OutboxLabel
    private let directory: String
    private var file: (writer: DividedRecordWriter, draft: String)?
    private var lastNumber: Int64

    /// The number of partitions, which changes only at a barrier so that all subtasks agree on it.
    private var partitionCount: Int
    private var partitions: [Int32] = []
    private var turn: Int

    init(_ division: OutboxDivision, disk: any Disk, label: OutboxLabel, after lastNumber: Int64) {
        (self.division, self.disk, self.label, self.turn) = (division, disk, label, label.writer)
        (self.lastNumber, self.partitionCount) = (lastNumber, division.partitionCount)
        self.directory = division.files.outbox(of: division.sink)
    }

    func append(_ records: OutputBlock, from first: Int) throws(CheckpointError) {
        let writer = if let known = self.file?.writer { known } else { try self.open() }
        guard let partitioning = self.division.partitioning else {
            return try writer.append(records, from: first) { _ in 0 }
        }
        partitioning.assign(records, first, self.partitionCount, &self.partitions)
        self.turn = (self.turn + 1) % self.partitionCount
        let (partitions, spare, writerCount) = (self.partitions, self.turn, self.division.writerCount)
        try writer.append(records, from: first) { index in
            let partition = Int(partitions[index - first])
            return (partition < 0 ? spare : partition) % writerCount
        }
    }

    private func open() throws(CheckpointError) -> DividedRecordWriter {
        // A node removes a file that is numbered like a committed checkpoint unless that checkpoint names it.
        let draft = "\(self.directory)/\(self.lastNumber + 1)-\(self.label).\(self.division.files.tag).new"
        do { try self.disk.createDirectory(self.directory) } catch { throw .disk(error) }
        let writer = try DividedRecordWriter(path: draft, on: self.disk, writerCount: self.division.writerCount)
        self.file = (writer, draft)
        return writer
    }

    func endEpoch(_ checkpoint: Int64) throws(CheckpointError) -> [String] {
        defer { (self.lastNumber, self.partitionCount) = (checkpoint, self.division.partitionCount) }
        guard let (writer, draft) = self.file else { return [] }
        var name = DividedFileName(
            stem: "\(checkpoint)-\(self.label)",
            tag: self.division.files.tag,
            worker: self.division.files.index,
            partitionCount: self.partitionCount,
            writerCount: self.division.writerCount
        )
        Failpoint.outboxWritten.reach()
        try writer.finish(&name)
        do {
            try self.disk.rename(draft, to: "\(self.directory)/\(name.text)")
            try self.disk.synchronizeDirectory(self.directory)
        } catch {
            throw .disk(error)
        }
        Failpoint.outboxSynced.reach()
        self.file = nil
        return [name.text]
    }

    func close() { if let draft = self.file.take()?.draft { try? self.disk.remove(draft) } }
}

extension WorkerFiles {
    /// Copies one writer's records of divided files to ordinary outbox files in a directory, and returns their names.
    func extract(
        _ names: [DividedFileName],
        of sink: WrittenOutput.Sink,
        writer: Int,
        to directory: String
    ) throws(ConnectorError) -> [String] {
        try names.map { name throws(ConnectorError) in
            do throws(CheckpointError) {
                let sources = self.outboxes(of: sink, writtenBy: name.worker)
                try name.extract(writer: writer, from: sources, to: "\(directory)/\(name.stem)", on: LocalDisk())
                return name.stem
            } catch {
                let isTemporary = if case .disk = error { true } else { false }
                throw ConnectorError(.external, retry: isTemporary ? .after(.seconds(1)) : .never, "\(error)")
            }
        }
    }
}

extension [DividedFileName] {
    /// Returns the partitions of a writer, or nil if the files are not divided by partition.
    func partitions(of writer: Int) -> WriterPartitions? {
        guard let name = self.min(by: { $0.partitionCount < $1.partitionCount }), name.partitionCount > 0 else {
            return nil
        }
        return WriterPartitions(writer: writer, writerCount: name.writerCount, partitionCount: name.partitionCount)
    }
}
