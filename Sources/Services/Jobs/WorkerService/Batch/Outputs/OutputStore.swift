internal import Engine
package import Environment
internal import JobsCore
internal import Locks
internal import Platform
internal import Storage
internal import WireFormat

/// A directory that holds the shuffle outputs stored by a job's subtasks.
///
/// One worker writes an output, and later workers on the same node can find it.
///
/// Each file name starts with the job's key, which is the same for all runs of the same program on the same input.
///
/// Isolation: any thread.
package final class OutputStore: Sendable {
    private let disk: any Disk
    private let directory: String
    private let key: String
    private let entropy: any Entropy

    /// The maximum time to wait for space on a full disk.
    ///
    /// Other nodes continue in the meantime, and space may be freed.
    private let spaceMilliseconds: Int64
    private static let spacePollMilliseconds: Int64 = 200

    /// The outputs that this store has written or discovered on disk.
    ///
    /// A value is nil until the file is opened.
    private let files = Mutex<[ShuffleOutput.ID: ShuffleFile?]>([:])

    private static let suffix = ".shuffle"

    /// The number of bytes that a writer buffers before it writes them in channel order.
    private static let bufferBytes = 4 << 20

    /// The number of bytes that are written uncompressed before compression is turned on.
    ///
    /// The first gigabyte is still in the page cache when it is sent. Beyond that, compression costs less time than the
    /// disk I/O that it saves.
    private static let plainBytesLimit: Int64 = 1 << 30
    private let writtenBytes = Atomic<Int64>(0)

    package init(
        disk: any Disk,
        directory: String,
        key: String,
        entropy: any Entropy,
        waitingForSpace spaceMilliseconds: Int64 = 0
    ) {
        self.spaceMilliseconds = spaceMilliseconds
        self.disk = disk
        self.directory = directory
        self.key = key
        self.entropy = entropy
    }

    private func path(of id: ShuffleOutput.ID) -> String {
        "\(self.directory)/\(self.key)-\(String(id.rawValue, radix: 16))\(Self.suffix)"
    }

    /// Creates a writer for a new output.
    ///
    /// If the disk is full, the writer waits for space, but stops waiting once `isCancelled` returns true.
    func makeWriter(isCancelled: @escaping () -> Bool = { false }) throws(SpillError) -> OutputWriter {
        let id = ShuffleOutput.ID(rawValue: self.entropy.next())
        do throws(EnvironmentError) {
            try self.disk.createDirectory(self.directory)
        } catch {
            throw SpillError(.failed, "cannot store the map output: \(error)")
        }
        self.files.withLock { $0[id] = .some(nil) }
        let path = self.path(of: id)
        var left = self.spaceMilliseconds
        let file = try ShuffleFileWriter(
            disk: self.disk,
            path: "\(path).part",
            bufferBytes: Self.bufferBytes,
            compresses: self.writtenBytes.load(ordering: .relaxed) >= Self.plainBytesLimit,
            waitsForSpace: {
                left -= Self.spacePollMilliseconds
                guard left >= 0, !isCancelled() else { return false }
                Wakeup().wait(milliseconds: Self.spacePollMilliseconds)
                return true
            }
        )
        return OutputWriter(id: id, file: file, path: path) { self.writtenBytes.add($0, ordering: .relaxed) }
    }

    /// Returns the job's readable outputs in the directory.
    package func find() -> [StoredOutput] {
        let names = (try? self.disk.list(self.directory)) ?? []
        return names.filter { $0.hasPrefix("\(self.key)-") && $0.hasSuffix(Self.suffix) }.compactMap { name in
            guard let file = try? ShuffleFile(disk: self.disk, path: "\(self.directory)/\(name)") else { return nil }
            guard let stored = try? StoredOutput(label: file.label), self.path(of: stored.output.id).hasSuffix(name)
            else {
                return nil
            }
            self.files.withLock { $0[stored.output.id] = .some(file) }
            return stored
        }
    }

    func file(of id: ShuffleOutput.ID) throws(SpillError) -> ShuffleFile {
        if let known = self.files.withLock({ $0[id] ?? nil }) { return known }
        let file = try ShuffleFile(disk: self.disk, path: self.path(of: id))
        self.files.withLock { $0[id] = .some(file) }
        return file
    }

    /// Removes all outputs that this store has written or discovered on disk.
    package func removeAll() {
        let known = self.files.withLock { files in
            defer { files = [:] }
            return files.keys
        }
        for id in known { try? self.disk.remove(self.path(of: id)) }
    }
}

/// A writer for one output of an ``OutputStore``.
final class OutputWriter {
    let id: ShuffleOutput.ID
    private let file: ShuffleFileWriter
    private let path: String
    private let onWrite: @Sendable (_ byteCount: Int64) -> Void

    fileprivate init(
        id: ShuffleOutput.ID,
        file: ShuffleFileWriter,
        path: String,
        onWrite: @escaping @Sendable (Int64) -> Void
    ) {
        self.onWrite = onWrite
        self.id = id
        self.file = file
        self.path = path
    }

    func append(_ batch: RecordBatch, to channel: Int) throws(SpillError) {
        self.onWrite(Int64(batch.count))
        try self.file.append(batch, to: channel)
    }

    func finish(_ stored: StoredOutput) throws(SpillError) {
        try self.file.finish(label: stored.label, as: self.path)
    }
}
