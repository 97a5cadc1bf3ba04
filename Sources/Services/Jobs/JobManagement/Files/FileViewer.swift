internal import ConnectorKit
internal import Environment
internal import JobExecution
internal import Platform
internal import Storage
internal import Synchronization
internal import WorkerService

/// Tells other nodes which files this one sees.
///
/// Isolation: any thread; threads of its own look.
final class FileViewer: Sendable {
    /// What somebody takes page by page, or may.
    private struct List {
        let order: ListOrder

        /// The same for the same splits.
        let digest: UInt64
        let splits: [Split]
        var usedAt: Duration
    }

    private struct State {
        /// The last used is the last.
        var lists: [List] = []

        /// Those that are made now, or will be.
        var making: Set<ListOrder> = []

        /// Why others couldn't be made, and when that was: whoever asked may have stopped waiting, and asks again.
        var failures: [ListOrder: (reason: String, at: Duration)] = [:]
    }

    private let connectors: any ConnectorResolver
    let inspector: FileInspector

    /// For lists, which may take minutes to make.
    private let lister: WorkThread

    /// For what is answered soon.
    private let looker: WorkThread

    private let state = Mutex(State())
    private let clock = SystemMonotonicClock()

    /// Splits of lists that are kept beside the newest.
    private static let keptSplitsLimit = 4_000_000

    /// Whoever takes a list asks for the next page, or once more, long before.
    private static let keptFor = Duration.seconds(15)

    /// Splits in one answer: some hundred bytes each.
    static let pageCount = 5_000

    init(_ connectors: any ConnectorResolver) throws(EnvironmentError) {
        self.connectors = connectors
        self.inspector = try FileInspector(connectors)
        self.lister = try WorkThread(name: "weir-lists")
        self.looker = try WorkThread(name: "weir-looks")
    }

    func close() {
        self.inspector.close()
        self.lister.close()
        self.looker.close()
    }

    /// Whether this node sees some inputs; returns at once.
    func find(_ inputs: [FilePatterns], _ give: @escaping @Sendable (NodeReply) -> Void) {
        self.looker.post {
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

    /// Whether this node sees a directory.
    func find(directory: String, _ give: @escaping @Sendable (NodeReply) -> Void) {
        self.looker.post { give((try? LocalDisk().list(directory)) == nil ? .unseen("there is none") : .done) }
    }

    /// Whether this node can read these splits, which another has listed, and what it finds there.
    func check(_ splits: [Split], of listing: FileListing, _ give: @escaping @Sendable (NodeReply) -> Void) {
        self.looker.post {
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

    /// Of a file's first bytes, and of those before the end of a split.
    private static let comparedBytes = 4_096

    /// The same for splits of equal files, also where one of them has grown since; other files have another, as good as always.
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

    /// Some lines that a job has written here; `byteCount` is how much a batch job wrote.
    func read(
        _ directory: String,
        holding byteCount: Int64?,
        from place: JobOutput.Place,
        _ give: @escaping @Sendable (NodeReply) -> Void
    ) {
        self.looker.post {
            do throws(EnvironmentError) {
                let output = JobOutput(directory: directory)
                if let byteCount, !output.holds(bytes: byteCount) {
                    return give(.unseen("'\(directory)' has nothing of the job, or not any more"))
                }
                let page = try output.page(from: place)
                give(.page(page.lines, next: page.next.text))
            } catch {
                give(.unseen("\(error)"))
            }
        }
    }

    /// Some splits of an input, from a place in their order on.
    ///
    /// Whoever asks again while the list is made is told that it is.
    func list(_ order: ListOrder, from start: Int, _ give: @escaping @Sendable (NodeReply) -> Void) {
        let (failure, isKnown, isNew) = self.state.withLock { state in
            let failure = state.failures[order]?.reason
            let isKnown = state.lists.contains { $0.order == order }
            return (failure, isKnown, failure == nil && !isKnown && state.making.insert(order).inserted)
        }
        if let failure { return give(.unseen(failure)) }
        if isKnown { return self.looker.post { give(self.page(of: order, from: start) ?? .working) } }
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

    /// Nil where nobody has wanted the list for long.
    private func page(of order: ListOrder, from start: Int) -> NodeReply? {
        self.state.withLock { state in
            guard let index = state.lists.firstIndex(where: { $0.order == order }) else { return nil }
            var list = state.lists.remove(at: index)
            list.usedAt = self.clock.now
            state.lists.append(list)
            let page = list.splits.dropFirst(start).prefix(Self.pageCount)
            return .splits(Array(page), count: list.splits.count, list: list.digest)
        }
    }

    private func makeList(_ order: ListOrder) throws(ConnectorError) -> List {
        let source = try self.connectors.makeSource(order.listing.input.settings)
        let listing = order.listing
        let splits = try source.enumerateSplits(framing: listing.framing, targetBytes: listing.targetBytes)
        return List(order: order, digest: splits.digest, splits: splits, usedAt: self.clock.now)
    }

    private static func keep(_ list: List, in lists: inout [List]) {
        lists.append(list)
        while lists.count > 1, lists.reduce(0, { $0 + $1.splits.count }) > Self.keptSplitsLimit { lists.removeFirst() }
    }

    /// Lets go of lists that nobody takes any more.
    func dropOldLists() {
        let now = self.clock.now
        self.state.withLock { state in
            state.lists.removeAll { now - $0.usedAt > Self.keptFor }
            state.failures = state.failures.filter { now - $0.value.at <= Self.keptFor }
        }
    }
}
