internal import ConnectorKit
internal import Environment
internal import JobExecution
internal import Locks
internal import Platform
internal import Storage
internal import WorkerService

/// A responder that reports to other nodes which files this node can see.
///
/// Isolation: any thread. It accesses files on its own threads.
final class FileViewer: Sendable {
    /// A cached listing, which another node may fetch page by page.
    private struct List {
        let order: ListCommand

        /// A digest of the splits.
        let digest: UInt64
        let splits: [Split]
        let remarks: [String]
        var usedAt: Duration
    }

    private struct State {
        /// The cached listings, with the most recently used last.
        var lists: [List] = []

        /// The file listings that are queued or being computed.
        var making: Set<ListCommand> = []

        /// The reason and time of each failed listing.
        ///
        /// Failures are cached because the requester may have timed out and will retry.
        var failures: [ListCommand: (reason: String, at: Duration)] = [:]
    }

    private let connectors: any ConnectorResolver
    let inspector: FileInspector

    /// The thread for listings, which may take minutes.
    private let lister: WorkThread

    /// The thread for quick requests.
    private let quickThread: WorkThread

    private let service: (any FileService)?

    /// The threads that read and follow files for other nodes, which start with the first such request.
    private let readers = Mutex<(threads: [WorkThread], turn: Int, isClosed: Bool)>(([], 0, false))
    private static let readerCount: Int = 4

    private let state = Mutex(State())
    private let clock = SystemMonotonicClock()

    /// The maximum number of splits in cached listings.
    ///
    /// The newest listing is always kept.
    private static let keptSplitsLimit = 4_000_000

    /// The time to live of an unused listing.
    ///
    /// A requester fetches the next page, or retries, well within this time.
    private static let keptFor = Duration.seconds(15)

    /// The number of splits in one reply.
    ///
    /// Each takes a few hundred bytes.
    static let pageCount = 5_000

    /// The number of warnings that a listing keeps.
    private static let remarkLimit: Int = 16

    init(_ connectors: any ConnectorResolver) throws(EnvironmentError) {
        self.connectors = connectors
        self.service = connectors.makeFileService()
        self.inspector = try FileInspector(connectors)
        self.lister = try WorkThread(name: "weir-lists")
        self.quickThread = try WorkThread(name: "weir-looks")
    }

    func close() {
        self.inspector.close()
        self.lister.close()
        self.quickThread.close()
        for thread in self.readers.withLock({ exchange(&$0, with: ([], 0, true)).threads }) { thread.close() }
    }

    func serve(_ request: FileRequest, _ give: @escaping @Sendable (NodeReply) -> Void) {
        guard let service else { return give(.problem("this build has no connector for files")) }
        let work: @Sendable () -> Void = { give(request.reply(from: service, remarks: self.remarks)) }
        if case .probe = request { return self.quickThread.post(work) }
        self.readers.withLock { readers in
            if readers.threads.count < Self.readerCount, !readers.isClosed,
                let thread = try? WorkThread(name: "weir-files")
            {
                readers.threads.append(thread)
            }
            // The sender repeats a request that gets no reply.
            guard !readers.threads.isEmpty else { return }
            readers.turn = (readers.turn + 1) % readers.threads.count
            readers.threads[readers.turn].post(work)
        }
    }

    private func remarks(ofListing number: UInt64) -> [String] {
        self.state.withLock { state in state.lists.last { $0.order.number == number }?.remarks ?? [] }
    }

    /// Checks in the background whether this node can see the inputs.
    func find(_ inputs: [FilePatterns], _ give: @escaping @Sendable (NodeReply) -> Void) {
        self.quickThread.post {
            let locality = inputs.map { input in
                do throws(ConnectorError) {
                    let reason = try self.connectors.makeSource(input.settings).missingInput()
                    return reason.map { InputVisibility.unseen($0) } ?? .seen
                } catch {
                    return .unreadable(error.message)
                }
            }
            give(.locality(locality))
        }
    }

    /// Checks in the background whether this node can see a directory.
    func find(directory: String, _ give: @escaping @Sendable (NodeReply) -> Void) {
        self.quickThread.post {
            give((try? LocalDisk().list(directory)) == nil ? .unseen("the directory does not exist") : .done)
        }
    }

    /// Checks whether this node can read splits that another node has listed, and replies with their fingerprints.
    func check(_ splits: [Split], of listing: FileListing, _ give: @escaping @Sendable (NodeReply) -> Void) {
        self.quickThread.post {
            do throws(ConnectorError) {
                let source = try self.connectors.makeSource(listing.input.settings)
                var contents: [UInt64] = []
                for split in splits {
                    try source.makeReader(for: split, framing: listing.framing).close()
                    contents.append(Self.contents(of: split))
                }
                give(.contents(contents))
            } catch {
                give(.unseen(error.message))
            }
        }
    }

    /// The number of bytes that a fingerprint hashes at the start of the file and at the end of the split.
    private static let comparedBytes = 4_096

    /// Returns the fingerprint of a split.
    ///
    /// Identical files have the same fingerprint, even if one has since been appended to. Different files almost always
    /// have different fingerprints.
    private static func contents(of split: Split) -> UInt64 {
        let end = split.end ?? split.start + split.weightBytes
        guard let file = try? LocalDisk().openFile(split.resource) else { return 0 }
        var hash = SHA256()
        for start in [0, max(0, end - Int64(Self.comparedBytes))] {
            var bytes = [UInt8](repeating: 0, count: min(Self.comparedBytes, Int(end - start)))
            let count = unsafe bytes.withUnsafeMutableBytes { (try? unsafe file.read(at: start, into: $0)) ?? 0 }
            hash.update(Array(bytes.prefix(count)))
        }
        return UInt64(hash.finish().prefix(16), radix: 16) ?? 0  // 16 hexadecimal digits
    }

    /// Replies with a page of the lines that a job wrote on this node.
    ///
    /// `byteCount` is the size of a batch job's output.
    func read(
        _ directory: String,
        holding byteCount: Int64?,
        from place: JobOutput.Place,
        _ give: @escaping @Sendable (NodeReply) -> Void
    ) {
        self.quickThread.post {
            do throws(EnvironmentError) {
                let output = JobOutput(directory: directory)
                if let byteCount, !output.holds(bytes: byteCount) {
                    return give(
                        .unseen(
                            "'\(directory)' does not contain the job's output; it may have been removed or replaced"
                        )
                    )
                }
                let page = try output.page(from: place)
                give(.page(page.lines, next: page.next.text))
            } catch {
                give(.unseen("\(error)"))
            }
        }
    }

    /// Replies with a page of an input's splits, starting at an index.
    ///
    /// While the listing is in progress, the reply to each poll is ``NodeReply/working``.
    func list(_ order: ListCommand, from start: Int, _ give: @escaping @Sendable (NodeReply) -> Void) {
        let (failure, isKnown, isNew) = self.state.withLock { state in
            let failure = state.failures[order]?.reason
            let isKnown = state.lists.contains { $0.order == order }
            return (failure, isKnown, failure == nil && !isKnown && state.making.insert(order).inserted)
        }
        if let failure { return give(.unseen(failure)) }
        if isKnown { return self.quickThread.post { give(self.page(of: order, from: start) ?? .working) } }
        guard isNew else { return give(.working) }
        self.lister.post {
            let made = Result { () throws(ConnectorError) in try self.makeList(order) }
            self.state.withLock { state in
                state.making.remove(order)
                switch made {
                case .success(let list): Self.keep(list, in: &state.lists)
                case .failure(let error): state.failures[order] = (error.message, self.clock.now)
                }
            }
            switch made {
            case .success: give(self.page(of: order, from: start) ?? .working)
            case .failure(let error): give(.unseen(error.message))
            }
        }
    }

    /// Returns a page of a cached listing, or nil if the listing has expired.
    private func page(of order: ListCommand, from start: Int) -> NodeReply? {
        self.state.withLock { state in
            guard let index = state.lists.firstIndex(where: { $0.order == order }) else { return nil }
            var list = state.lists.remove(at: index)
            list.usedAt = self.clock.now
            state.lists.append(list)
            let page = list.splits.dropFirst(start).prefix(Self.pageCount)
            return .splits(Array(page), count: list.splits.count, list: list.digest)
        }
    }

    private func makeList(_ order: ListCommand) throws(ConnectorError) -> List {
        let source = try self.connectors.makeSource(order.listing.input.settings)
        let listing = order.listing
        var remarks: [String] = []
        let splits = try source.enumerateSplits(framing: listing.framing, targetBytes: listing.targetBytes) {
            if remarks.count < Self.remarkLimit { remarks.append($0) }
        }
        return List(order: order, digest: splits.digest, splits: splits, remarks: remarks, usedAt: self.clock.now)
    }

    private static func keep(_ list: List, in lists: inout [List]) {
        lists.append(list)
        while lists.count > 1, lists.reduce(0, { $0 + $1.splits.count }) > Self.keptSplitsLimit { lists.removeFirst() }
    }

    /// Drops the listings that are no longer being fetched.
    func dropOldLists() {
        self.service?.expire()
        let now = self.clock.now
        self.state.withLock { state in
            state.lists.removeAll { now - $0.usedAt > Self.keptFor }
            state.failures = state.failures.filter { now - $0.value.at <= Self.keptFor }
        }
    }
}
