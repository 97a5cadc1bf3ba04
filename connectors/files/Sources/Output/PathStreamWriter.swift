internal import ConnectorKit
internal import PathCalls

/// A stream writer that writes one part file for each epoch in which its subtask has output.
final class PathStreamWriter: StreamWriter {
    private let directory: String
    private let stageName: String
    private let subtask: Int
    private let options: PathSinkOptions
    private var part: (any SinkWriter)?
    private var partCount = 0

    init(directory: String, stageName: String, subtask: Int, options: PathSinkOptions) {
        self.directory = directory
        self.stageName = stageName
        self.subtask = subtask
        self.options = options
    }

    private var draft: String { "\(self.stageName)/draft-\(self.subtask)-\(self.partCount)" }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        let part = try self.openPart()
        // A typed error cannot be rethrown through the closure.
        let result = unsafe records.withBytes(from: first) { bytes in
            Result { () throws(ConnectorError) in try unsafe part.write(bytes) }
        }
        try result.get()
        return records.count - first
    }

    private func openPart() throws(ConnectorError) -> any SinkWriter {
        if let part = self.part { return part }
        let part = try self.options.openStreamPart(at: FileFinder.join(self.directory, self.draft))
        self.part = part
        return part
    }

    func flush() throws(ConnectorError) -> Bool { true }

    func endEpoch(_ checkpoint: Int64) throws(ConnectorError) -> [String] {
        guard let part = self.part else { return [] }
        _ = try part.finish()
        let name = OutputDirectory.streamPartName(subtask: self.subtask, epoch: checkpoint) + self.options.stagedSuffix
        let token = "\(self.stageName)/\(name)"
        let from = FileFinder.join(self.directory, self.draft)
        let to = FileFinder.join(self.directory, token)
        guard PathCalls.rename(from, to: to) == 0 else { throw SystemFailure.last.error("rename '\(from)' to '\(to)'") }
        // The next checkpoint requires the new file name to be durable.
        try OutputDirectory.synchronize(FileFinder.join(self.directory, self.stageName))
        self.part = nil
        self.partCount += 1
        return [token]
    }

    func close() {
        self.part?.discard()
        self.part = nil
    }
}

/// A writer whose files never take the name of an existing file.
///
/// Checkpoints skip the used numbers, but a subtask whose input ends before its first barrier does not know them.
final class AppendingWriter: ForwardingWriter {
    let base: any StreamWriter
    private var epoch: Int64

    init(_ writer: any StreamWriter, after epoch: Int64) { (self.base, self.epoch) = (writer, epoch) }

    func endEpoch(_ checkpoint: Int64) throws(ConnectorError) -> [String] {
        self.epoch = max(checkpoint, self.epoch + 1)
        return try self.base.endEpoch(self.epoch)
    }
}
