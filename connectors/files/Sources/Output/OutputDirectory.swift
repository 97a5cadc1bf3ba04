internal import ConnectorKit
private import Glibc
internal import PathCalls
internal import Platform

/// The directory of a `distributed-path` sink, with operations to inspect and clean it.
///
/// ``PathSink`` documents the file names.
struct OutputDirectory {
    static let stagePrefix = ".weir-tmp-"
    static let commitName = "commit"
    static let undoneName = "undone"
    static let oldPrefix = "old."
    static let partPrefix = "part-"
    static let successName = "_SUCCESS"

    /// The name of the temporary directory that exists only while a run is preparing to write.
    ///
    /// Earlier releases treat it as a leftover from a killed run.
    private static let preparationName = "\(Self.stagePrefix)preparing"

    /// The maximum number of attempts to lock the preparation directory.
    ///
    /// Another run may remove the directory while this run waits for the lock.
    private static let preparationAttempts = 16

    let path: String

    /// A test hook that is called before each rename or removal.
    ///
    /// It may throw in order to abort the run at that point.
    var beforeChange: (@Sendable () throws(ConnectorError) -> Void)?

    static func partName(_ partition: Int) -> String {
        let digits = String(partition)
        return self.partPrefix + String(repeating: "0", count: max(0, 5 - digits.count)) + digits
    }

    /// The start of the names of this process's staging directories.
    private static var ownPrefix: String { "\(self.stagePrefix)\(ProcessEnvironment.processID)-" }

    static func newStageName() -> String { self.ownPrefix + String(SystemEntropy().next(), radix: 16) }

    func file(_ name: String) -> String {
        FileFinder.join(self.path, name)
    }

    /// Creates the directory if it does not exist, and returns the directories that were created, outermost first.
    ///
    /// If `isDurable` is true, the new directories survive a power failure.
    func create(isDurable: Bool) throws(ConnectorError) -> [String] {
        var missing: [String] = []
        var current = self.path
        while try Self.status(current) == nil {
            missing.append(current)
            guard let slash = current.lastIndex(of: "/"), slash > current.startIndex else { break }
            current = String(current[..<slash])
        }
        if missing.isEmpty, try Self.status(self.path)?.kind != .directory {
            let message =
                "cannot write to '\(self.path)': it is a file; specify a directory that is empty or does not exist"
            throw ConnectorError(.user, retry: .never, message)
        }
        var created: [String] = []
        for directory in missing.reversed() {
            if PathCalls.makeDirectory(directory, 0o777) == 0 {
                created.append(directory)
                guard isDurable else { continue }
                do throws(ConnectorError) {
                    try Self.synchronize(Self.parent(of: directory))
                } catch {
                    self.removeCreated(created)
                    throw error
                }
                continue
            }
            let failure = SystemFailure.last
            // Another job may have created it concurrently.
            if failure.code == EEXIST, try Self.status(directory)?.kind == .directory { continue }
            self.removeCreated(created)
            throw failure.error("create the directory '\(directory)'")
        }
        return created
    }

    static func parent(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }

    /// Syncs a directory to disk, so that its entries are durable.
    static func synchronize(_ directory: String) throws(ConnectorError) {
        do {
            try OpenFile(directory: directory).synchronize()
        } catch {
            throw error.error("make '\(directory)' durable")
        }
    }

    /// Removes the directories that ``create(isDurable:)`` created, unless they are no longer empty.
    func removeCreated(_ directories: [String]) {
        for directory in directories.reversed() {
            _ = PathCalls.removeDirectory(directory)
        }
    }

    /// Removes the leftovers of killed runs.
    ///
    /// Throws if another run is still active or something cannot be removed.
    func removeLeftovers() throws(ConnectorError) {
        for name in try self.names() where name.hasPrefix(Self.stagePrefix) && name != Self.preparationName {
            guard let lock = try self.lockLeftover(self.file(name)) else {
                if try Self.status(self.file(name)) == nil { continue }
                throw self.isTaken(by: name)
            }
            try self.recover(name, under: lock)
        }
    }

    /// Prepares this directory for writing, under a lock that excludes other runs on any machine.
    ///
    /// Returns nil if another run is already preparing it.
    ///
    /// `makeStage` must check that the directory is available and then create the staging directory.
    func prepare(_ makeStage: () throws(ConnectorError) -> RunLock) throws(ConnectorError) -> RunLock? {
        try TableLayout.checkIsNoPartition(Self.realPath(self.path) ?? self.path, summary: self.path) {
            (try? Self.status($0)) != nil
        }
        guard let lock = try self.lockForPreparation() else { return nil }
        var stage: RunLock?
        var failure: ConnectorError?
        do throws(ConnectorError) {
            stage = try makeStage()
        } catch {
            failure = error
        }
        self.endPreparation(lock)
        if let failure { throw failure }
        return stage
    }

    private struct PreparationLock: ~Copyable {
        /// The lock on the directory itself.
        ///
        /// Earlier releases check only this lock.
        let directory: OpenFile
        let run: RunLock
    }

    private func lockForPreparation() throws(ConnectorError) -> PreparationLock? {
        do throws(SystemFailure) {
            let directory = try OpenFile(directory: self.path)
            guard try directory.lock(), let run = try self.makePreparation() else { return nil }
            return PreparationLock(directory: directory, run: run)
        } catch {
            throw error.error("lock '\(self.path)'")
        }
    }

    private func endPreparation(_ lock: consuming PreparationLock) {
        let path = self.file(Self.preparationName)
        // Unlink the file while it is locked, so that a waiting run sees that it was removed and creates a new one.
        _ = PathCalls.unlink(FileFinder.join(path, RunLock.fileName))
        // Close the file first, because a network file system cannot remove a directory that contains an open file.
        _ = consume lock
        _ = PathCalls.removeDirectory(path)
    }

    private func makePreparation() throws(SystemFailure) -> RunLock? {
        let path = self.file(Self.preparationName)
        for _ in 0..<Self.preparationAttempts {
            guard PathCalls.makeDirectory(path, 0o777) == 0 || errno == EEXIST else { throw SystemFailure.last }
            do throws(SystemFailure) {
                return try RunLock.take(path, creates: true)
            } catch {
                guard error.isAbsence else { throw error }
            }
        }
        return nil
    }

    /// Returns the error to report if another run or sink is writing to this directory.
    ///
    /// `stageName` is the staging directory of that run, if known. `isOurs` is true if the other writer is known to be
    /// a sink in this process.
    func isTaken(by stageName: String?, isOurs: Bool = false) -> ConnectorError {
        let isOurs = isOurs || stageName?.hasPrefix(Self.ownPrefix) == true
        let message =
            isOurs
            ? "another job of this program, or another sink of this job, is writing there; give each its own "
                + "directory, or wait for the other job to finish before submitting this one"
            : "another run is writing there\(stageName.map { " ('\($0)')" } ?? ""); wait for it to finish, or choose "
                + "another directory"
        return ConnectorError(.user, retry: .never, "cannot write to '\(self.path)': \(message)")
    }

    /// Locks a leftover staging directory.
    ///
    /// Returns nil if its run is still active or has just finished.
    private func lockLeftover(_ stage: String) throws(ConnectorError) -> RunLock? {
        do throws(SystemFailure) {
            return try RunLock.take(stage, creates: false)
        } catch {
            if error.isAbsence { return nil }
            throw error.error("lock '\(stage)', which was left by another run")
        }
    }

    /// Removes a staging directory.
    ///
    /// Unless the run's commit completed, its part files are removed and the files that they replaced are restored.
    /// Every step is idempotent, so recovery may itself be interrupted.
    func recover(_ stageName: String, under lock: consuming RunLock?) throws(ConnectorError) {
        let stage = self.file(stageName)
        guard try Self.status(stage) != nil else { return }
        if try Self.status(self.file(Self.successName)) == nil {
            try OutputUpdate(directory: self, stageName: stageName).undo()
            try self.undo(stage)
            try self.restoreOldOutput(from: stage)
        }
        _ = consume lock
        try self.removeStage(stageName)
    }

    /// Rolls back a commit by removing the part files that it renamed.
    ///
    /// Unrelated files with the same names are not removed.
    ///
    /// The commit manifest is then renamed, to record that the old files may be restored.
    private func undo(_ stage: String) throws(ConnectorError) {
        let list = FileFinder.join(stage, Self.commitName)
        guard try Self.status(list) != nil else { return }
        for entry in try CommitList.read(list) {
            // A part that is still in the staging directory was never renamed, so a file with its final name is a
            // different file.
            if let draft = entry.draft, try Self.status(FileFinder.join(stage, draft)) != nil { continue }
            try self.removeTree(self.file(entry.name))
        }
        try self.move(list, to: FileFinder.join(stage, Self.undoneName))
    }

    private func restoreOldOutput(from stage: String) throws(ConnectorError) {
        let old = try Self.names(stage).filter { $0.hasPrefix(Self.oldPrefix) }
        let success = Self.oldPrefix + Self.successName
        for name in old.filter({ $0 != success }) + old.filter({ $0 == success }) {
            try self.move(FileFinder.join(stage, name), to: self.file(String(name.dropFirst(Self.oldPrefix.count))))
        }
    }

    func move(_ from: String, to: String) throws(ConnectorError) {
        try self.beforeChange?()
        guard PathCalls.rename(from, to: to) == 0 else { throw SystemFailure.last.error("rename '\(from)' to '\(to)'") }
    }

    /// Removes the files that a commit published, starting with the success marker.
    func unpublish(_ names: [String]) throws(ConnectorError) {
        guard !names.isEmpty else { return }
        for name in [Self.successName] + names { try self.removeTree(self.file(name)) }
    }

    /// Removes a staging directory.
    ///
    /// Its lock must already be released, because a network file system cannot remove a directory that contains an open
    /// file.
    func removeStage(_ stageName: String) throws(ConnectorError) {
        let stage = self.file(stageName)
        // Remove the commit manifest after the other files, because it identifies the part files that may still have to
        // be removed.
        let last = [Self.commitName, RunLock.fileName]
        for name in try Self.names(stage).filter({ !last.contains($0) }) + last {
            try self.removeTree(FileFinder.join(stage, name))
        }
        try self.beforeChange?()
        guard PathCalls.removeDirectory(stage) == 0 || errno == ENOENT else {
            throw SystemFailure.last.error("remove '\(stage)'")
        }
    }

    /// Checks that the directory contains no files that conflict with the new output.
    ///
    /// - Parameters:
    ///   - replacesOutput: Whether the output of earlier jobs may be present.
    ///   - isOurs: Whether another sink of this process is known to have written here.
    ///   - folders: The subdirectories that may also be replaced.
    ///   - isStream: Whether the new output is that of a stream.
    /// - Throws: An error that names the conflicting files.
    func checkIsFree(
        replacesOutput: Bool,
        isOurs: Bool = false,
        folders: [String] = [],
        isStream: Bool = false
    ) throws(ConnectorError) {
        let names = try self.names().filter { $0 != Self.preparationName }
        guard replacesOutput else { return try self.checkIsEmpty(names, isOurs: isOurs, isStream: isStream) }
        let replaced = Set(folders)
        for name in names where !name.hasPrefix(".") && !replaced.contains(name) {
            let isDirectory = try Self.status(self.file(name), followsLinks: false)?.kind == .directory
            guard isDirectory || !Self.isOutput(name) else { continue }
            let message =
                "cannot overwrite '\(self.path)': it contains \(isDirectory ? "the directory " : "")'\(name)', which "
                + "is not job output; \(Self.isPartitionFolder(name) ? "" : "remove it manually or ")choose another directory"
            throw ConnectorError(.user, retry: .never, message)
        }
    }

    /// Throws if the directory has any of the given entries.
    func checkIsEmpty(_ names: [String], isOurs: Bool, isStream: Bool) throws(ConnectorError) {
        guard !names.isEmpty else { return }
        let shown = names.prefix(3).map { "'\($0)'" }.joined(separator: ", ") + (names.count > 3 ? ", …" : "")
        if let folder = names.first(where: Self.isPartitionFolder) {
            // Advising :overwrite would make a nightly job delete the partitions of all other days.
            let advice =
                isStream
                ? "resume the stream that wrote them from its checkpoint, set the option append to add to them"
                : "set :overwrite-partitions true to replace only the partitions that receive rows"
            let message =
                "cannot write to '\(self.path)': the directory is not empty, and has partitions such as '\(folder)'; "
                + "\(advice), or choose another directory"
            throw ConnectorError(.user, retry: .never, message)
        }
        let message =
            isOurs
            ? "cannot write to '\(self.path)': the directory is not empty (\(shown)), because a job of this "
                + "program has already written there; give each job its own directory, submit the job only once, "
                + "or set :overwrite true to keep only the last output"
            : "cannot write to '\(self.path)': the directory is not empty (\(shown)); choose another one, remove "
                + "it, \(isStream ? "set the option append to add to it, " : "")set :overwrite true, or pass --overwrite"
        throw ConnectorError(.user, retry: .never, message)
    }

    /// Returns whether a file name has the form of job output.
    ///
    /// Other files, such as the job's own input, are never removed.
    static func isOutput(_ name: String) -> Bool {
        name.hasPrefix(Self.partPrefix) || name.hasPrefix("_")
    }

    /// Creates and locks a staging directory.
    ///
    /// If `isDurable` is true, the directory survives a power failure.
    func makeStage(_ stageName: String, isDurable: Bool) throws(ConnectorError) -> RunLock {
        let stage = self.file(stageName)
        do throws(SystemFailure) {
            guard PathCalls.makeDirectory(stage, 0o777) == 0 else { throw SystemFailure.last }
            if isDurable { try OpenFile(directory: self.path).synchronize() }
            guard let lock = try RunLock.take(stage, creates: true) else { throw SystemFailure(code: EWOULDBLOCK) }
            return lock
        } catch {
            _ = PathCalls.unlink(FileFinder.join(stage, RunLock.fileName))
            _ = PathCalls.removeDirectory(stage)
            throw error.error("create the directory '\(stage)'")
        }
    }

    /// Removes a file if it exists.
    func remove(_ path: String) throws(ConnectorError) {
        try self.beforeChange?()
        guard PathCalls.unlink(path) == 0 || errno == ENOENT else { throw SystemFailure.last.error("remove '\(path)'") }
    }

    func names() throws(ConnectorError) -> [String] {
        try Self.names(self.path)
    }

    static func status(_ path: String, followsLinks: Bool = true) throws(ConnectorError) -> FileStatus? {
        do {
            return try FileStatus.ifExists(path, followsLinks: followsLinks)
        } catch {
            throw error.error("access '\(path)'")
        }
    }

    private static func names(_ directory: String) throws(ConnectorError) -> [String] {
        do {
            return try DirectoryListing.ifExists(directory)?.names ?? []
        } catch {
            throw error.error("list '\(directory)'")
        }
    }
}
