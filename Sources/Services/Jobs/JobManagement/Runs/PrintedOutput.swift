internal import ConnectorKit
internal import Environment
internal import FoundationEssentials
internal import JobsCore
internal import Locks
internal import Platform

/// A connector resolver that redirects the standard output of batch jobs to files on the managing node, where `weir
/// results` finds them.
///
/// The node's own standard output is its log, which is not a suitable place for results.
final class PrintedOutput: ListingResolver {
    private let connectors: any ConnectorResolver

    /// The job's output directory.
    private let directory: String

    /// The number of sinks created so far.
    ///
    /// One program may have several jobs.
    private let sinkCount = Mutex(0)

    /// Creates a resolver that stores the output of `job` under the node's `stateDirectory`.
    init(_ connectors: any ConnectorResolver, of job: UInt64, in stateDirectory: String) {
        self.connectors = connectors
        self.directory = "\(Self.directory(in: stateDirectory))/\(JobName.text(of: job))"
    }

    /// Returns the directory of all printed output.
    ///
    /// The path is absolute because clients request results by absolute path.
    private static func directory(in stateDirectory: String) -> String {
        let path = "\(stateDirectory)/printed"
        return path.hasPrefix("/") ? path : "\(FileManager.default.currentDirectoryPath)/\(path)"
    }

    var factories: [any ConnectorFactory] { self.connectors.listed }

    func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> any Source {
        try self.connectors.makeSource(call)
    }

    func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> any StreamSink {
        try self.connectors.makeStreamSink(call)
    }

    func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> any Sink {
        guard call.name == "stdout" else { return try self.connectors.makeSink(call) }
        // Validate the call as the user wrote it, so that errors refer to `stdout`.
        _ = try self.connectors.makeSink(call)
        let number = self.sinkCount.withLock { count in
            count += 1
            return count
        }
        var options = call.options
        options["overwrite"] = .boolean(true)
        let path = SettingValue.string("\(self.directory)/\(number)")
        let settings = ConnectorSettings(name: "distributed-path", arguments: [path], options: options)
        return ManagedSink(base: try self.connectors.makeSink(settings))
    }

    // MARK: Removing

    /// The maximum size of the output that a node retains for finished jobs.
    ///
    /// The oldest output is removed first.
    static let bytesLimit: Int64 = 4 << 30
    static let jobsLimit = 1_000

    /// Removes the oldest output until the limits are met.
    ///
    /// The output of jobs that are still writing is retained.
    static func removeOldest(in stateDirectory: String, bytesLimit: Int64 = bytesLimit, jobsLimit: Int = jobsLimit) {
        var (byteCount, jobCount) = (Int64(0), 0)
        for folder in self.folders(in: stateDirectory) where self.isComplete(folder) {
            byteCount += self.size(of: folder)
            jobCount += 1
            if byteCount > bytesLimit || jobCount > jobsLimit { LocalDisk().removeTree(folder) }
        }
    }

    /// Removes the incomplete output of jobs that were killed with the node.
    ///
    /// Call this before any job runs.
    static func removeUnfinished(in stateDirectory: String) {
        for folder in self.folders(in: stateDirectory) where !self.isComplete(folder) {
            LocalDisk().removeTree(folder)
        }
    }

    /// Returns the folder of each job, newest first.
    private static func folders(in stateDirectory: String) -> [String] {
        let directory = self.directory(in: stateDirectory)
        let jobs = ((try? LocalDisk().list(directory)) ?? []).compactMap { JobName.number(of: $0) }
        return jobs.sorted(by: >).map { "\(directory)/\(JobName.text(of: $0))" }
    }

    private static func outputs(in folder: String) -> [String] {
        ((try? LocalDisk().list(folder)) ?? []).map { "\(folder)/\($0)" }
    }

    private static func isComplete(_ folder: String) -> Bool {
        let outputs = self.outputs(in: folder)
        return !outputs.isEmpty && outputs.allSatisfy { (try? LocalDisk().openFile("\($0)/_SUCCESS")) != nil }
    }

    /// Returns the total size in bytes of the files in `folder`.
    private static func size(of folder: String) -> Int64 {
        self.outputs(in: folder).reduce(0) { sum, directory in
            let names = (try? LocalDisk().list(directory)) ?? []
            return names.reduce(sum) { $0 + ((try? LocalDisk().openFile("\(directory)/\($1)").size) ?? 0) }
        }
    }
}

/// A sink that exists only in the process that manages a job.
///
/// Workers use the standard output sink instead and send their parts to this process.
private struct ManagedSink: ForwardingSink {
    let base: any Sink

    var ticket: String? { nil }
}
