package import WireFormat

/// The settings with which a user starts a program.
///
/// They are the same in this process, in another process and on a cluster.
///
/// Nil always means the default. A new setting needs a field here, a command-line flag, and an entry in each of three
/// encodings: the one below for a job's processes, ``JobNotes`` for the log (whose entry format cannot be extended),
/// and `SubmissionDocument` for HTTP.
package struct RunSettings: Hashable, Sendable {
    /// The total number of threads that run the program's jobs and streams, across all processes.
    package var parallelism: Int?

    /// The number of worker processes for each job and stream.
    ///
    /// The default is zero for a local run, and one per node on a cluster.
    package var workerCount: Int?

    /// Whether jobs may replace the contents of an output directory, as with `:overwrite true`.
    package var overwritesOutput = false

    /// The interval between checkpoints of the streams, in milliseconds.
    package var checkpointInterval: Int64?

    /// The idle timeout in milliseconds: the streams stop after this long without input.
    ///
    /// By default, there is no timeout.
    package var untilIdle: Int64?

    /// The maximum number of threads that a job may request.
    package static let parallelismLimit = 4_096

    package init() {}

    /// Pins the parallelism of a batch job so that all of its runs use the same value.
    ///
    /// A run that resumes from another run's stored output must partition its input in the same way, regardless of
    /// which machines remain. `hosts` lists the machine of each node that may run the job. If it is empty, each run
    /// chooses its own parallelism.
    package mutating func fixParallelism(on hosts: [String], processorCount: Int) {
        guard self.parallelism == nil, !hosts.isEmpty else { return }
        let workerCount = self.workerCount ?? hosts.count
        let machineCount = min(Set(hosts).count, workerCount)
        self.parallelism = min(max(processorCount * machineCount, workerCount), Self.parallelismLimit)
    }

    // MARK: The log

    func append(to writer: inout ByteWriter) {
        writer.append(UInt32(clamping: self.workerCount ?? 0))
        writer.append(self.overwritesOutput ? 1 : 0 as UInt8)
        writer.append(UInt32(clamping: self.checkpointInterval ?? 0))
        writer.append(UInt32(clamping: self.untilIdle ?? 0))
        writer.append(UInt32(clamping: self.parallelism ?? 0))
    }

    init?(_ reader: inout ByteReader) {
        guard let workerCount = reader.read(UInt32.self), let overwrites = reader.read(UInt8.self),
            let checkpointInterval = reader.read(UInt32.self), let untilIdle = reader.read(UInt32.self),
            let parallelism = reader.read(UInt32.self)
        else { return nil }
        self.workerCount = workerCount == 0 ? nil : Int(workerCount)
        self.overwritesOutput = overwrites == 1
        self.checkpointInterval = checkpointInterval == 0 ? nil : Int64(checkpointInterval)
        self.untilIdle = untilIdle == 0 ? nil : Int64(untilIdle)
        self.parallelism = parallelism == 0 ? nil : Int(parallelism)
    }

    // MARK: Between processes

    /// The upper limit for thread and process counts, which is more than any machine can use.
    private static let countLimit = 65_536

    package func write(to writer: inout MessageWriter) {
        writer.write(self.overwritesOutput)
        writer.write(self.checkpointInterval ?? 0)
        writer.write(self.untilIdle ?? 0)
        writer.write(Int64(self.parallelism ?? 0))
        writer.write(Int64(self.workerCount ?? 0))
    }

    package init(from reader: inout MessageReader) throws(MessageError) {
        self.overwritesOutput = try reader.readFlag()
        let (checkpointInterval, untilIdle) = (try reader.read(Int64.self), try reader.read(Int64.self))
        self.checkpointInterval = checkpointInterval > 0 ? checkpointInterval : nil
        self.untilIdle = untilIdle > 0 ? untilIdle : nil
        let parallelism = try reader.readCount(limit: Self.countLimit)
        let workerCount = try reader.readCount(limit: Self.countLimit)
        self.parallelism = parallelism > 0 ? parallelism : nil
        self.workerCount = workerCount > 0 ? workerCount : nil
    }
}
