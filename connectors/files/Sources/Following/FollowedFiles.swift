internal import ConnectorKit
private import Glibc
private import Locks

/// A wrapper that performs the I/O for a ``FileTracker`` and is shared by all threads of a process.
///
/// Only one thread at a time scans the disk. The other threads use the result of the last scan.
final class FollowedFiles: Sendable {
    /// The result of a scan.
    struct Snapshot: Sendable {
        var fileCount = 0
        var held: [FileID: SharedFile] = [:]

        /// A number that increases with every scan.
        var number = 0

        /// The number of the last scan that found an empty file, or that had not found any file yet.
        var emptyScan: Int?

        /// The monotonic time of the last scan whose files have all been admitted or rejected.
        var settledAt: Int64?

        /// The number of the last scan that found a file which may still become a split.
        var waitingScan: Int?
    }

    struct Clock: Sendable {
        /// Returns the current monotonic time in milliseconds.
        var now: @Sendable () -> Int64 = { Self.nanoseconds(of: CLOCK_MONOTONIC) / 1_000_000 }

        /// Returns nanoseconds since 1970, from the coarse clock that file systems use for modification times.
        var wallTime: @Sendable () -> Int64 = { Self.nanoseconds(of: CLOCK_REALTIME_COARSE) }

        private static func nanoseconds(of clock: clockid_t) -> Int64 {
            var time = timespec()
            _ = unsafe clock_gettime(clock, &time)
            return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
        }
    }

    private struct Shared {
        var snapshot = Snapshot()
        var failure: ConnectorError?

        /// A separate copy of the tracker's files, so that a scan copies only those that it has examined.
        var files: [TrackedFile] = []
        var indexByName: [String: Int] = [:]

        /// The indices of the files that each of the last scans has examined.
        var history: [[Int]] = []

        /// The queued inputs, which are applied by the next thread that acquires the tracker.
        var inputs: [FileTracker.Input] = []
        var isScanRequested = false
        var needsCompleteScan = false
        var createsSplits = false

        /// The number of files already reported as new splits.
        var announcedCount = 0

        /// The number of splits that the readers of this process have received.
        var assignedCount = 0
        var log: (@Sendable (String) -> Void)?

        /// The log for messages that do not degrade the health of the stream.
        var advice: (@Sendable (String) -> Void)?
        var report: (@Sendable (String) -> Void)?
        var unloggedWarning: String?
    }

    private struct Scanner {
        var tracker: FileTracker
        var search: FileSearch
        var dueAt = Int64.min
        var hasLoggedFallback = false
        var unsettled: [Int64] = []
        var settledAt: Int64?

        /// Records a scan, and returns the last one before the appearance of a file that may still become a split.
        mutating func settle(now: Int64) -> Int64? {
            let waiting = self.tracker.untracked.values.lazy.filter { !$0.isDecided && $0.original == nil }
            let since = waiting.map(\.since).min() ?? .max
            self.unsettled = self.unsettled.suffix(FollowedFiles.unsettledLimit) + [now]
            self.settledAt = self.unsettled.last { $0 < since } ?? self.settledAt
            self.unsettled.removeAll { $0 < since }
            return self.settledAt
        }
    }

    let encoding: TextEncoding?

    /// The decoding of the files, or nil if they are text.
    let typed: TypedFiles?
    let clock: Clock

    /// Whether the stream continues if a file is removed before all of its known records have been read.
    let allowsPartial: Bool
    private let declaresNoRotation: Bool
    private let scanner: Mutex<Scanner>
    private let shared = Mutex(Shared())

    /// The number of scans whose times are kept while a file is neither admitted nor rejected.
    private static let unsettledLimit = 64

    /// The number of scans that a reader can miss before it has to compare all files.
    private static let historyLimit = 8

    /// The minimum time between two scans.
    private static let scanMilliseconds: Int64 = 500

    /// The minimum ratio of the scan interval to the scan duration, which limits the overhead if there are many files.
    private static let scanSpacing: Int64 = 20

    /// The number by which the process's file descriptor limit is divided to get the limit for one source.
    private static let descriptorDivisor: rlim_t = 8

    /// The maximum number of warnings in a batch that are logged individually.
    private static let warningLimit = 8

    init(
        patterns: [String],
        isRecursive: Bool?,
        encoding: TextEncoding?,
        startsAtEnd: Bool = false,
        rotates: Bool? = nil,
        allowsPartial: Bool = true,
        typed: TypedFiles? = nil,
        heldLimit: Int = FileTracker.heldLimit,
        watchedMinimum: Int = FileSearch.watchedMinimum,
        clock: Clock = Clock()
    ) {
        self.encoding = encoding
        self.typed = typed
        (self.allowsPartial, self.declaresNoRotation) = (allowsPartial, rotates == false)
        self.clock = clock
        var limit = rlimit()
        let isKnown = unsafe getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0
        let configuration = FileTracker.Configuration(
            summary: patterns.joined(separator: ", "),
            startsAtEnd: startsAtEnd,
            // A typed file cannot be rotated like a log, so a new one at a known path is reported by default.
            rotates: typed == nil ? rotates : rotates ?? false,
            heldLimit: isKnown ? min(heldLimit, Int(clamping: limit.rlim_cur / Self.descriptorDivisor)) : heldLimit
        )
        let search = FileSearch(patterns: patterns, isRecursive: isRecursive, watchedMinimum: watchedMinimum)
        self.scanner = Mutex(Scanner(tracker: FileTracker(configuration), search: search))
    }

    /// Whether no file is known yet, from a scan or from an earlier run.
    var isNew: Bool { self.shared.withLock { $0.snapshot.number == 0 && $0.inputs.isEmpty } }

    /// Whether no run has found a file; the entry without an inode only records the start of the stream.
    var hasNoFile: Bool { self.shared.withLock { $0.inputs.isEmpty && $0.files.allSatisfy { $0.record.inode == 0 } } }

    var scanNumber: Int { self.shared.withLock { $0.snapshot.number } }

    /// Returns the latest snapshot, the named files, and the files that may have changed since the given scan.
    func changes(after number: Int, including names: [String]) -> (snapshot: Snapshot, files: [TrackedFile]) {
        self.shared.withLock { shared in
            let missedCount = shared.snapshot.number - number
            guard missedCount <= shared.history.count else { return (shared.snapshot, shared.files) }
            var indices = Set(shared.history.suffix(missedCount).joined())
            indices.formUnion(names.compactMap { shared.indexByName[$0] })
            return (shared.snapshot, indices.sorted().map { shared.files[$0] })
        }
    }

    /// Returns the totals of all files, and each named file if it still exists.
    func overview(
        including names: [String]
    ) -> (settledAt: Int64?, fileCount: Int, byteCount: Int64, named: [TrackedFile?]) {
        self.shared.withLock { shared in
            let named: [TrackedFile?] = names.map { name in
                shared.indexByName[name].map { shared.files[$0] }.flatMap {
                    $0.state == .gone || $0.isAbandoned ? nil : $0
                }
            }
            let byteCount: Int64 = shared.files.reduce(0) { $0 &+ $1.record.stamp.size }
            return (shared.snapshot.settledAt, shared.files.count { $0.record.inode != 0 }, byteCount, named)
        }
    }

    /// Runs a scan if one is due, and returns either all splits or only the newly discovered splits.
    func discover(all: Bool) throws(ConnectorError) -> [StreamSplit] {
        self.shared.withLock { $0.createsSplits = true }
        try self.refresh()
        return self.shared.withLock { shared in
            defer { shared.announcedCount = shared.files.count }
            return shared.files.dropFirst(all ? 0 : shared.announcedCount).map { file in
                StreamSplit(name: file.name, position: file.startPosition)
            }
        }
    }

    /// Adds splits that an earlier run or another process has found.
    func recall(_ splits: [StreamSplit], isRead: Bool) {
        self.shared.withLock { shared in
            shared.inputs.append(.recall(splits, isRead: isRead))
            if isRead { shared.assignedCount += splits.count }
            if splits.contains(where: { shared.indexByName[$0.name] == nil }) { shared.isScanRequested = true }
        }
    }

    var assignedCount: Int { self.shared.withLock { $0.assignedCount } }

    func send(_ input: FileTracker.Input) { self.shared.withLock { $0.inputs.append(input) } }

    /// Closes the open files when the stream ends, because the source may outlive the stream.
    func releaseFiles() {
        self.scanner.withLock { $0.search.close() }
        self.shared.withLock { $0.snapshot.held = [:] }
    }

    // MARK: Warnings

    func setLog(_ log: @escaping @Sendable (String) -> Void, advice: (@Sendable (String) -> Void)?) {
        self.shared.withLock { ($0.log, $0.advice) = (log, advice) }
    }

    /// Logs a message that does not degrade the health of the stream.
    func advise(_ text: String) { self.shared.withLock { $0.advice }?(text) }

    var reportsEdits: Bool { self.shared.withLock { $0.report != nil } }

    private func logFallback(of scanner: inout Scanner) {
        guard !scanner.hasLoggedFallback, let failure = scanner.search.watchFailure,
            let advice = self.shared.withLock({ $0.advice })
        else { return }
        scanner.hasLoggedFallback = true
        advice("every scan of '\(scanner.tracker.configuration.summary)' examines all its files, because \(failure)")
    }

    func setReport(_ report: @escaping @Sendable (String) -> Void) { self.shared.withLock { $0.report = report } }

    /// Passes edits to the view that reads the files.
    func report(edits: [String]) {
        let report: (@Sendable (String) -> Void)? = self.shared.withLock { $0.report }
        for edit in edits { report?(edit) }
    }

    /// The most recent warning that could not be logged.
    ///
    /// A worker process has no log, so it includes this warning in its status reports.
    var unloggedWarning: String? { self.shared.withLock { $0.unloggedWarning } }

    func warn(_ warnings: [String]) {
        guard let last = warnings.last else { return }
        let log = self.shared.withLock { shared in
            if shared.log == nil { shared.unloggedWarning = last }
            return shared.log
        }
        for warning in warnings.prefix(Self.warningLimit) { log?(warning) }
        let omitted = warnings.count - Self.warningLimit
        if omitted > 0 { log?("\(omitted) more warnings about followed files were omitted; the last one is: \(last)") }
    }

    // MARK: Scans

    func requestScan() { self.shared.withLock { $0.isScanRequested = true } }

    /// Makes the next scan that starts examine all files, so that it also finds the changes without an event.
    func requestCompleteScan() { self.shared.withLock { $0.needsCompleteScan = true } }

    /// Scans the disk, unless the last scan is recent or another thread is scanning.
    ///
    /// Throws if a directory or a matched file cannot be read.
    func refresh() throws(ConnectorError) {
        _ = try self.scanner.withLockIfAvailable { scanner throws(ConnectorError) in
            let now = self.clock.now()
            guard now >= scanner.dueAt || self.shared.withLock({ $0.isScanRequested }) else { return }
            try self.scan(&scanner, now: now)
        }
        if let failure = self.shared.withLock({ $0.failure }) { throw failure }
    }

    private func scan(_ scanner: inout Scanner, now: Int64) throws(ConnectorError) {
        let knownCount = scanner.tracker.files.count
        let (inputs, createsSplits, previous) = self.shared.withLock { shared in
            defer { (shared.inputs, shared.isScanRequested) = ([], false) }
            return (shared.inputs, shared.createsSplits, shared.snapshot.held)
        }
        let isTyped = self.typed != nil
        var disk = DiskInspector(held: previous, encoding: self.encoding, isTyped: isTyped)
        let earlier = inputs.flatMap { scanner.tracker.step($0, disk: disk) }
        if self.shared.withLock({ exchange(&$0.needsCompleteScan, with: false) }) { scanner.search.requestAudit() }
        let isAudit = scanner.search.isAudit(now: now)
        var scan = try scanner.search.scan(now: now, wallTime: self.clock.wallTime(), createsSplits: createsSplits)
        let listedAt = self.clock.now()
        scan.checksEdits = self.reportsEdits
        disk = DiskInspector(held: previous, encoding: self.encoding, tree: scanner.search.tree, isTyped: isTyped)
        var held: [FileID: SharedFile] = [:]
        var (warnings, edits): ([String], [String]) = ([], [])
        var failure: ConnectorError?
        for effect in earlier + scanner.tracker.step(.scan(scan), disk: disk) {
            switch effect {
            // A file that cannot be kept open is opened by path when it is read.
            case .hold(let files): for file in files { held[file.id] = previous[file.id] ?? (try? SharedFile(file)) }
            case .damage(let text) where !self.allowsPartial: failure = failure ?? .unaccepted(text)
            case .warn(let text), .damage(let text): warnings.append(text)
            case .replaced(let path) where scan.checksEdits:
                edits.append("'\(path)' was rewritten, and the rows of both its versions are included")
            case .replaced(let path):
                let reason: String = "it was rewritten, although the source declares that its files do not rotate"
                if self.declaresNoRotation { failure = failure ?? .corrected(path, reason) }
            case .edited(let path) where isTyped:
                if createsSplits { warnings.append("'\(path)' was modified, but is not read again") }
            case .edited(let path): edits.append("'\(path)' was modified, but only appended rows are read")
            case .fail(let error): failure = failure ?? error
            }
        }
        self.warn(warnings)
        self.logFallback(of: &scanner)
        self.report(edits: edits)
        if !scanner.tracker.dormant.isEmpty {
            scanner.search.polled = Set(scan.matched.filter { !scanner.tracker.isDormant($0) }.map(\.path))
        }
        // Neither an audit nor the fingerprinting of new files predicts the duration of the next scan.
        let end = isAudit ? now : scanner.tracker.files.count > knownCount ? listedAt : self.clock.now()
        scanner.dueAt = now + max(Self.scanMilliseconds, Self.scanSpacing * (end - now))
        self.publish(scan, of: &scanner, held: held, failure: failure)
    }

    private func publish(
        _ scan: FileTracker.Scan,
        of scanner: inout Scanner,
        held: [FileID: SharedFile],
        failure: ConnectorError?
    ) {
        let (files, matched) = (scanner.tracker.files, scan.matched)
        let examined = exchange(&scanner.tracker.examined, with: []).sorted()
        let settledAt = scanner.settle(now: scan.now)
        // Only the placeholder split has no inode.
        let hasEmpty =
            matched.isEmpty ? files.allSatisfy { $0.record.inode == 0 } : matched.contains { $0.stamp.size == 0 }
        self.shared.withLock { shared in
            for index in examined where index < shared.files.count { shared.files[index] = files[index] }
            for index in shared.files.count..<files.count {
                shared.indexByName[files[index].name] = index
                shared.files.append(files[index])
            }
            shared.history = shared.history.suffix(Self.historyLimit - 1) + [examined]
            let number = shared.snapshot.number + 1
            let waitingScan: Int? = scanner.unsettled.isEmpty ? shared.snapshot.waitingScan : number
            let emptyScan = hasEmpty ? number : shared.snapshot.emptyScan
            shared.snapshot = Snapshot(fileCount: files.count, held: held, number: number)
            (shared.snapshot.emptyScan, shared.snapshot.settledAt) = (emptyScan, settledAt)
            shared.snapshot.waitingScan = waitingScan
            shared.failure = failure
        }
    }
}
