internal import ConnectorKit

/// The repeated search for the files of a followed source, which omits dormant files if their directories are watched.
///
/// Source: docs/decisions/0175-unchanged-files-are-dormant.md
struct FileSearch {
    /// The number of files from which a source takes one of the user's few inotify instances.
    static let watchedMinimum = 128

    /// The interval between the complete searches that find the changes without an event.
    ///
    /// It grows by a millisecond for each file, which bounds their share of the time.
    private static let auditMilliseconds: Int64 = 60_000

    private let patterns: [String]
    private let isRecursive: Bool?
    private let watchedMinimum: Int
    private(set) var tree: WatchedTree?
    private var fileCount = 0
    private var auditAt = Int64.min

    /// The last reason why the directories could not be watched.
    private(set) var watchFailure: WatchFailure?

    /// The matching paths that are not dormant, or nil if the next search must be complete.
    var polled: Set<String>?

    init(patterns: [String], isRecursive: Bool?, watchedMinimum: Int) {
        (self.patterns, self.isRecursive, self.watchedMinimum) = (patterns, isRecursive, watchedMinimum)
    }

    /// Returns whether the next search is complete only because its interval has passed or it was requested.
    func isAudit(now: Int64) -> Bool { self.tree != nil && self.polled != nil && now >= self.auditAt }

    mutating func requestAudit() { if self.tree != nil { self.auditAt = .min } }

    mutating func scan(now: Int64, wallTime: Int64, createsSplits: Bool) throws(ConnectorError) -> FileTracker.Scan {
        let (files, changed) = try self.search(now: now)
        let matched = files.map { file in
            let stamp = FileStamp(size: file.size, modified: file.modifiedNanoseconds)
            return DiskFile(path: file.path, device: file.device, inode: file.inode, stamp: stamp)
        }
        var scan = FileTracker.Scan(matched: matched, now: now, wallTime: wallTime, createsSplits: createsSplits)
        scan.changedPaths = changed
        if let tree { scan.watched = Set(zip(files, matched).filter { tree.reportsChanges(of: $0.0) }.map(\.1)) }
        return scan
    }

    private mutating func search(now: Int64) throws(ConnectorError) -> ([FileFinder.File], Set<String>?) {
        if let polled = self.polled.take(), now < self.auditAt,
            let found = self.tree?.search(self.patterns, isRecursive: self.isRecursive, among: polled)
        {
            return (found.files, found.changed)
        }
        if self.tree != nil || self.fileCount >= self.watchedMinimum && now >= self.auditAt {
            do { if self.tree == nil { self.tree = WatchedTree(try DirectoryEvents()) } } catch {
                self.watchFailure = error
            }
            self.auditAt = now + Self.auditMilliseconds + Int64(self.fileCount)
        }
        defer {
            if let failure = self.tree?.failure {
                (self.tree, self.watchFailure) = (nil, failure == .transient ? nil : failure)
            }
        }
        let files: [FileFinder.File]
        if let tree {
            files = try tree.searchAll(self.patterns, isRecursive: self.isRecursive)
        } else {
            files = try FileFinder.present(self.patterns, isRecursive: self.isRecursive)
        }
        self.fileCount = files.count
        return (files, nil)
    }

    /// Returns the watches to the kernel.
    mutating func close() { self.tree = nil }
}
