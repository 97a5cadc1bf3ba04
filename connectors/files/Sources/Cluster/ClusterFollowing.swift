internal import ConnectorKit
private import Locks
internal import Platform

/// The discovery of a source's followed files on all nodes of a cluster.
///
/// If the nodes share the directories, each worker reads them as a local run does. Otherwise each node follows its own
/// files and sends their records. The loss or return of such a node restarts the stream from its checkpoint.
///
/// Isolation: any thread.
final class ClusterFollowing: Sendable {
    /// The state of the discovery, whose lock is held during requests.
    private struct Search {
        var recalled: [StreamSplit] = []
        var initial: [StreamSplit] = []
        var followers: NodeFollowers?

        /// The nodes whose disks are being followed, and those disks.
        var covered: Set<UInt32> = []
        var disks: Set<String> = []
        var dormant: [UInt32] = []
    }

    private struct Status {
        /// Whether the workers open the files themselves, or nil unless this process has discovered them.
        var isLocal: Bool?
        var failure: ConnectorError?
        var needsCompleteScan: Bool = false
        var surveyAt: Int64 = 0
        var unassignedCount: Int = 0
        var settledAt: Int64?

        /// The ``FollowSettings/source`` of the discovery.
        var source: UInt64?
    }

    /// The interval at which a stream that reads one disk looks for nodes with other disks.
    private static let surveyMilliseconds: Int64 = 3_000

    let settings: FollowSettings
    let route: FollowRoute
    private let search = Mutex(Search())
    private let status = Mutex(Status())

    init(_ settings: FollowSettings, _ route: FollowRoute) {
        self.settings = settings
        self.route = route
    }

    private var selection: FileSelection { self.settings.selection }

    var isLocal: Bool? { self.status.withLock { $0.isLocal } }

    /// The time up to which all files have been given to readers, or nil while one is on its way.
    var assignedAt: Int64? { self.status.withLock { $0.unassignedCount > 0 ? nil : $0.settledAt } }

    func noteAssigned(_ count: Int) { self.status.withLock { $0.unassignedCount -= count } }

    func requestCompleteScan() { self.status.withLock { $0.needsCompleteScan = true } }

    func check() throws(ConnectorError) {
        if let failure = self.status.withLock({ $0.failure }) { throw failure }
    }

    func recall(_ splits: [StreamSplit]) {
        self.search.withLock { $0.recalled = splits.filter { FileBookmark($0) != nil } }
    }

    /// Returns all splits or only the new ones, or nil if this process discovers them on its own disk.
    func discover(all: Bool) throws(ConnectorError) -> [StreamSplit]? {
        guard self.isLocal != true else {
            self.watchNodes()
            return nil
        }
        return try self.search.withLock { search throws(ConnectorError) -> [StreamSplit]? in
            if self.isLocal == nil { return try self.start(&search) }
            if all { return search.initial }
            do throws(ConnectorError) {
                try self.check()
                try self.addNodes(&search)
                let isComplete = self.status.withLock { exchange(&$0.needsCompleteScan, with: false) }
                let found = try search.followers?.discover(isComplete: isComplete) ?? []
                self.announce(found, search)
                return found
            } catch {
                self.status.withLock { $0.failure = error }
                throw error
            }
        }
    }

    private func announce(_ splits: [StreamSplit], _ search: Search) {
        self.status.withLock { status in
            status.isLocal = search.followers == nil
            status.unassignedCount += splits.count
            status.settledAt = search.followers?.settledAt
        }
    }

    private func start(_ search: inout Search) throws(ConnectorError) -> [StreamSplit]? {
        var settings = self.settings
        settings.startsAtEnd = settings.startsAtEnd && search.recalled.isEmpty
        while true {
            var followers = NodeFollowers(settings, self.route)
            let reason: String?
            do throws(ConnectorError) { reason = try self.attempt(&followers, &search) } catch {
                guard error.retry != .never else {
                    followers.close()
                    throw error
                }
                reason = "is waiting, because \(error.message)"
            }
            if search.followers == nil { followers.close() }
            guard let reason else { break }
            // A node that was not reached may still have the scans of this attempt.
            settings.source &+= 1
            try self.route.cluster.wait(reason)
        }
        search.recalled = []
        self.status.withLock { $0.source = settings.source }
        self.announce(search.initial, search)
        return search.followers == nil ? nil : search.initial
    }

    /// The settings with which a reader joins the scans of the discovery.
    var readerSettings: FollowSettings {
        var settings = self.settings
        settings.source = self.status.withLock { $0.source } ?? settings.source
        return settings
    }

    /// Starts the discovery, or returns the reason why the stream has to wait.
    private func attempt(_ followers: inout NodeFollowers, _ search: inout Search) throws(ConnectorError) -> String? {
        let (files, survey) = (self.route.files, try self.route.cluster.survey(self.selection.patterns, except: []))
        let layout = try FollowLayout(self.selection, survey, recalled: search.recalled) {
            names,
            node throws(ConnectorError) in try followers.recognise(names, on: node)
        }
        let isSpread =
            survey.absent.isEmpty || layout.followers.count < 2
            ? false : try self.route.cluster.isSpread(self.selection)
        let evidence: AbsentNodeRule.Evidence =
            survey.isEvidentlyShared ? .shared : isSpread ? .spread : search.recalled.isEmpty ? .unknown : .recorded
        switch AbsentNodeRule(self.selection, absent: survey.absent, holders: layout.holders, evidence: evidence) {
        case .wait(let reason): return reason
        case .omit(let text): files.warn([text])
        case .warn(let text): files.advise(text)
        case .proceed: break
        }
        if !survey.older.isEmpty {
            let text = "the files of other nodes cannot be followed until the upgrade of \(survey.older.nodeList)"
            guard layout.isLocal else { throw ConnectorError(.user, retry: .never, text) }
            files.advise(text)
        }
        let followed: [UInt32] = layout.isLocal ? [survey.own] : Array(layout.followers.keys)
        search.disks = Set(followed.compactMap { survey.probes[$0]?.disk })
        search.covered = Set(survey.probes.filter { search.disks.contains($0.value.disk) }.keys)
        guard !layout.isLocal else { return nil }
        for pattern in self.selection.patterns
        where layout.dormant.isEmpty && survey.probes.values.allSatisfy({ $0.missing.contains(pattern) }) {
            try FollowingSource.checkDirectory(of: pattern)
        }
        for (node, splits) in layout.followers { try followers.follow(node, continuing: splits) }
        search.initial = try followers.discover(isComplete: false)
        if !search.recalled.isEmpty { try followers.checkRotatedCopies(of: search.initial) }
        for (node, splits) in layout.dormant {
            search.initial += splits.map { $0.renamed(NodeSplitName(node: node, local: $0.name, isDormant: true).text) }
        }
        files.warn(
            layout.removed.map {
                "node \($0) no longer belongs to the job, so the rest of its files in '\(self.selection.summary)' is not read"
            }
        )
        // The files of a node that is added later are new.
        followers.settings.startsAtEnd = false
        search.dormant = layout.dormant.keys.sorted()
        search.followers = followers
        return nil
    }

    /// Follows the disks that have appeared since the start, or throws if that requires a restart.
    private func addNodes(_ search: inout Search) throws(ConnectorError) {
        guard let survey = try? self.route.cluster.survey(self.selection.patterns, except: search.covered),
            survey.older.isEmpty
        else { return }
        for (node, probe) in survey.probes.sorted(by: { $0.key < $1.key }) {
            let isNew = !search.disks.contains(probe.disk)
            if search.dormant.contains(node) || isNew && search.followers == nil && probe.hasFiles {
                throw .restart("the stream restarts to read the files of node \(node) in '\(self.selection.summary)'")
            }
            if isNew {
                guard search.followers != nil, probe.missing.count < self.selection.patterns.count else { continue }
                try search.followers?.follow(node, continuing: [])
                search.disks.insert(probe.disk)
            }
            search.covered.insert(node)
        }
    }

    /// Looks for new disks in the background, because the caller also coordinates the checkpoints.
    private func watchNodes() {
        let now = self.route.files.clock.now()
        guard self.status.withLock({ now >= $0.surveyAt }) else { return }
        self.status.withLock { $0.surveyAt = now + Self.surveyMilliseconds }
        try? DetachedThread.start(name: "weir-survey") {
            _ = self.search.withLockIfAvailable { search in
                do throws(ConnectorError) { try self.addNodes(&search) } catch {
                    self.status.withLock { $0.failure = error }
                }
            }
        }
    }
}
