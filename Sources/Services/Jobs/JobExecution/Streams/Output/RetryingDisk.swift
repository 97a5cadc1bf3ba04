internal import Environment
internal import JobsCore
internal import Locks
internal import Platform

/// A disk wrapper that retries writes while the disk is full.
///
/// Retrying stalls the stream rather than dropping sink output.
///
/// Threading: the writing thread blocks.
final class RetryingDisk: Disk {
    private static let pollMilliseconds: Int64 = 100

    private let base: any Disk

    /// Returns whether the stream has been asked to stop, or nil if it has failed and its output is no longer needed.
    private let isStopping: @Sendable () -> Bool?
    private let state = Mutex<String?>(nil)
    private let clock = SystemMonotonicClock()

    init(_ base: any Disk, isStopping: @escaping @Sendable () -> Bool?) {
        self.base = base
        self.isStopping = isStopping
    }

    /// The error that is blocking a write, if any.
    var hindrance: String? { self.state.withLock { $0 } }

    func createFile(_ path: String) throws(EnvironmentError) -> any DiskFile {
        let file = try self.retry { () throws(EnvironmentError) in try self.base.createFile(path) }
        return RetryingFile(file, disk: self)
    }

    func rename(_ path: String, to newPath: String) throws(EnvironmentError) {
        try self.retry { () throws(EnvironmentError) in try self.base.rename(path, to: newPath) }
    }

    func synchronizeDirectory(_ path: String) throws(EnvironmentError) {
        try self.retry { () throws(EnvironmentError) in try self.base.synchronizeDirectory(path) }
    }

    /// Creates a directory without retrying, because a stream should not start on a full disk.
    func createDirectory(_ path: String) throws(EnvironmentError) { try self.base.createDirectory(path) }

    func createUnnamedFile(in directory: String) throws(EnvironmentError) -> any DiskFile {
        try self.base.createUnnamedFile(in: directory)
    }

    func openFile(_ path: String) throws(EnvironmentError) -> any DiskFile { try self.base.openFile(path) }
    func remove(_ path: String) throws(EnvironmentError) { try self.base.remove(path) }
    func list(_ directory: String) throws(EnvironmentError) -> [String] { try self.base.list(directory) }

    /// Retries an idempotent operation until there is space for it or the timeout expires.
    fileprivate func retry<Result>(_ attempt: () throws(EnvironmentError) -> Result) throws(EnvironmentError) -> Result
    {
        var since: Int64?
        var stoppingSince: Int64?
        defer { if since != nil { self.state.withLock { $0 = nil } } }
        while true {
            do throws(EnvironmentError) {
                return try attempt()
            } catch {
                let now = self.clock.now.milliseconds
                guard error.reason == .noSpace, let isStopping = self.isStopping() else { throw error }
                if isStopping { stoppingSince = stoppingSince ?? now }
                guard now - (since ?? now) < DeliveryRetryPolicy.limit,
                    now - (stoppingSince ?? now) < DeliveryRetryPolicy.limitWhenStopping
                else { throw error }
                since = since ?? now
                self.state.withLock { $0 = "\(error)" }
                Wakeup().wait(milliseconds: Self.pollMilliseconds)
            }
        }
    }
}

private final class RetryingFile: DiskFile {
    private let base: any DiskFile
    private let disk: RetryingDisk

    /// The offset of the next append.
    ///
    /// It is tracked here because a failed write may have stored some of its bytes.
    private let end = Mutex<Int64>(0)

    init(_ base: any DiskFile, disk: RetryingDisk) {
        self.base = base
        self.disk = disk
    }

    var path: String { self.base.path }
    var size: Int64 { get throws(EnvironmentError) { try self.base.size } }

    func append(_ bytes: UnsafeRawBufferPointer) throws(EnvironmentError) {
        let end = self.end.withLock { $0 }
        try unsafe self.write(bytes, at: end)
        self.end.withLock { $0 = end + Int64(bytes.count) }
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws(EnvironmentError) {
        try self.disk.retry { () throws(EnvironmentError) in try unsafe self.base.write(bytes, at: offset) }
    }

    func discard(_ range: Range<Int64>) { self.base.discard(range) }

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(EnvironmentError) -> Int {
        try unsafe self.base.read(at: offset, into: buffer)
    }

    func synchronize() throws(EnvironmentError) {
        try self.disk.retry { () throws(EnvironmentError) in try self.base.synchronize() }
    }
}
