internal import ConnectorKit
internal import Locks
internal import ObjectStorage
internal import Platform

/// The source for `distributed-files` with `:follow true` in a bucket, where each version of an object is a split.
///
/// Isolation: any thread.
final class FollowedObjects: StreamSource, CapableSource {
    private struct State {
        var ledger = ObjectLedger()
        var isResumed = false

        /// The time at which each object that is not read yet was first listed, by its identity.
        var firstSeen: [String: ContinuousClock.Instant] = [:]

        /// The reason why the stream cannot continue without losing or repeating records.
        var conflict: ConnectorError?
        var reportReplacement: (@Sendable (String) -> Void)?

        /// The typed objects of the last listing that are not read yet, by their identity.
        var waiting: [String: Wait] = [:]
        var advise: (@Sendable (String) -> Void)?
        var notes: Set<String> = []
        var failure: String?

        /// The size of the last listing, or nil if another process lists the objects.
        var objectCount: Int?

        /// The start of the last listing, and of the one before it, whose objects have reached their readers.
        var listedAt: ContinuousClock.Instant?
        var confirmedAt: ContinuousClock.Instant?
        var probes: (start: ContinuousClock.Instant, pages: [Pending<ObjectPage>])?

        mutating func confirm(_ start: ContinuousClock.Instant) {
            (self.confirmedAt, self.listedAt, self.failure) = (self.listedAt, start, nil)
        }
    }

    private enum Wait {
        /// The object has had no footer since the given time.
        case footer(since: ContinuousClock.Instant)
        /// The object could not be examined, which is expected if its writer has changed it since the listing.
        case retry
    }

    /// The number of objects whose ends are fetched at the same time.
    private static let examinedLimit = 32

    private static let intervalMilliseconds: ClosedRange<Int64> = 1_000...60_000

    let files: FilesSource

    /// The decoding of the objects, or nil if they are text.
    let typed: TypedFiles?
    let input: RemoteInput
    private let startsAtEnd: Bool
    private let rotates: Bool?
    private let state = Mutex(State())

    init(_ files: FilesSource, _ input: RemoteInput, startsAtEnd: Bool, rotates: Bool?, typed: TypedFiles?) {
        self.rotates = rotates
        (self.files, self.input, self.startsAtEnd, self.typed) = (files, input, startsAtEnd, typed)
    }

    var summary: String { self.files.summary }
    var sourceCapabilities: SourceCapabilities {
        .init {
            ($0.followsFiles, $0.logWarnings, $0.takeExpired) = (true, self.logWarnings, self.takeExpired)
            $0.checkDiscovery = self.checkDiscovery
            $0.reportReplacements = { report in self.state.withLock { $0.reportReplacement = report } }
        }
    }

    /// The interval, which allows about one request a second, because a page has 1,000 objects.
    var discoveryMilliseconds: Int64 {
        let (count, range) = (Int64(self.state.withLock { $0.objectCount ?? 0 }), Self.intervalMilliseconds)
        return min(max(count, range.lowerBound), range.upperBound)
    }

    func title(ofSplit name: String) -> String { ObjectBookmark(name: name)?.path ?? name }

    func logWarnings(to log: @escaping @Sendable (String) -> Void) {
        // A stream that restarts in the same process must not remember the objects of its earlier run.
        self.state.withLock {
            $0 = State(reportReplacement: $0.reportReplacement, advise: ConnectorCaller.current?.warn ?? log)
        }
    }

    func recall(_ splits: [StreamSplit]) {
        // The unnamed sources of a union also receive each other's splits.
        let prefixes = self.input.patterns.map { KeyPattern($0.name, isRecursive: nil).prefix }
        let own = splits.compactMap { split in ObjectBookmark(name: split.name).map { (split: split, bookmark: $0) } }
            .filter { _, bookmark in prefixes.contains { bookmark.path.utf8.starts(with: $0.utf8) } }
        self.state.withLock { state in
            state.ledger.recall(own)
            state.isResumed = !own.isEmpty
        }
    }

    func discoverSplits() throws(ConnectorError) -> [StreamSplit] {
        let isNew = self.state.withLock { !$0.isResumed }
        if isNew { self.state.withLock { $0.ledger = ObjectLedger() } }
        let splits = try self.discover(skips: self.startsAtEnd && isNew)
        // This split waits like an empty partition, and records in checkpoints that the source has started.
        let empty = ObjectBookmark(state: .done, path: self.input.patterns[0].name, version: "")
        let isNeeded = splits.isEmpty || self.state.withLock { $0.ledger.contains(empty.identity) }
        return (isNeeded ? [StreamSplit(name: empty.name, position: 0)] : []) + splits
    }

    func discoverLaterSplits() throws(ConnectorError) -> [StreamSplit] { try self.discover(skips: false) }

    private func checkDiscovery() throws(ConnectorError) {
        if let conflict = self.state.withLock({ $0.conflict }) { throw conflict }
    }

    /// Records how far a reader of this process has read an object, after the stream has processed those records.
    func noteEnd(_ bookmark: ObjectBookmark) { self.state.withLock { $0.ledger.noteEnd(bookmark) } }

    private func list() throws(ConnectorError) -> [ObjectBookmark] {
        do {
            return try self.input.list(noting: { self.warn([$0]) })
                .sorted { $0.modifiedNanoseconds < $1.modifiedNanoseconds }
                .map { ObjectBookmark(state: .open, path: $0.path, version: $0.version ?? "") }
        } catch {
            // The failure of the first listing fails the stream, so it needs no warning.
            if self.state.withLock({ $0.failure == nil && $0.objectCount != nil }) { self.warn([error.message]) }
            self.state.withLock { $0.failure = error.message }
            throw error
        }
    }

    private func discover(skips: Bool) throws(ConnectorError) -> [StreamSplit] {
        let (start, abandoned) = (ContinuousClock.Instant.current, self.state.withLock { $0.ledger.abandoned })
        let listed: [ObjectBookmark] = try self.list()
        let identities: [String] = listed.map(\.identity)
        let (missing, new) = self.state.withLock { state in
            let missing: [ObjectBookmark] = state.ledger.noteListing(identities)
            return (missing, zip(listed, identities).filter { !state.ledger.contains($1) }.map(\.0))
        }
        let outcome: ObjectSuccession.Outcome
        do throws(ConnectorError) {
            if let index = abandoned.isEmpty ? nil : identities.firstIndex(where: abandoned.contains) {
                let message: String = "cannot read '\(listed[index].path)': \(ObjectVersion.changeReason)"
                throw ConnectorError(.external, retry: .after(.seconds(1)), message)
            }
            outcome = skips ? .init(admitted: self.skipping(new)) : try self.resolve(new, missing, now: start)
        } catch {
            self.state.withLock { $0.conflict = error }
            throw error
        }
        let report = self.state.withLock { $0.reportReplacement }
        for path in outcome.rewritten {
            report?("'\(path)' was rewritten, and the rows of both its versions are included")
        }
        return self.state.withLock { state in
            (state.objectCount, state.failure, state.conflict) = (listed.count, nil, nil)
            if !outcome.isWaiting { state.confirm(start) }
            return state.ledger.apply(outcome, to: identities)
        }
    }

    private func resolve(
        _ new: [ObjectBookmark],
        _ missing: [ObjectBookmark],
        now: ContinuousClock.Instant
    ) throws(ConnectorError) -> ObjectSuccession.Outcome {
        let firstSeen = self.state.withLock { state in
            state.firstSeen = Dictionary(new.map { ($0.identity, state.firstSeen[$0.identity] ?? now) }) { $1 }
            return state.firstSeen
        }
        let ready: [ObjectBookmark] = self.typed == nil ? new : self.withoutUnfinished(new, now: now)
        var succession = ObjectSuccession(
            rotates: self.rotates,
            allowsPartial: self.files.allowsPartial,
            read: { object, offset, count throws(ConnectorError) in
                do throws(ConnectorError) { return try self.text(of: object, at: offset, count: count) } catch {
                    // The comparison is repeated after each listing, and a file that is being written may be invalid.
                    if now - (firstSeen[object.identity] ?? now) >= ObjectSuccession.settlingTime {
                        self.warn([error.message])
                    }
                    throw error
                }
            },
            age: { now - (firstSeen[$0.identity] ?? now) }
        )
        return try succession.resolve(new: ready, deferred: ready.count < new.count ? new : [], missing: missing) {
            path in self.state.withLock { $0.ledger.former(at: path) }
        }
    }

    /// Marks objects as read, and takes the fingerprints of the newest files, so that only their appends are read.
    private func skipping(_ objects: [ObjectBookmark]) -> [ObjectBookmark] {
        objects.enumerated().map { index, object in
            var object: ObjectBookmark = object
            object.state = .done
            let start: Int64 = ObjectContent.start(forResumingAt: object.byteCount)
            guard self.typed == nil, object.grows, index >= objects.count - Self.examinedLimit,
                let head = try? self.text(of: object, at: 0, count: ByteDigest.headLimit),
                let tail = try? self.text(of: object, at: start, count: ByteDigest.headLimit),
                start + Int64(tail.count) == object.byteCount
            else { return object }
            var content = ObjectContent()
            content.add(head, at: 0)
            content.add(tail, at: start)
            // The rest of the last line is skipped, as if that line had been delivered.
            (object.position, object.content) = (object.byteCount, content)
            return object
        }
    }

    /// Omits the new objects that have no footer, because some file systems list a file while it is being written.
    private func withoutUnfinished(_ new: [ObjectBookmark], now: ContinuousClock.Instant) -> [ObjectBookmark] {
        let earlier: [String: Wait] = self.state.withLock { $0.waiting }
        var waiting: [String: Wait] = [:]
        var unknown: [ObjectBookmark] = []
        for bookmark in new {
            guard case .footer(let since)? = earlier[bookmark.identity] else {
                unknown.append(bookmark)
                continue
            }
            waiting[bookmark.identity] = .footer(since: since)
            if now - since >= .milliseconds(FileTracker.abandonedMilliseconds) {
                self.warn([ParquetEnvelope.unfinishedWarning(bookmark.path)])
            }
        }
        for start in stride(from: 0, to: unknown.count, by: Self.examinedLimit) {
            let group = unknown[start...].prefix(Self.examinedLimit)
            for (bookmark, isComplete) in zip(group, self.examine(group)) where isComplete != true {
                // After a second failure the object becomes a split, whose reader reports the error.
                let retry: Wait? = earlier[bookmark.identity] == nil ? .retry : nil
                waiting[bookmark.identity] = isComplete == nil ? retry : .footer(since: now)
            }
        }
        self.state.withLock { $0.waiting = waiting }
        return waiting.isEmpty ? new : new.filter { waiting[$0.identity] == nil }
    }

    /// Returns whether each object has its footer, or nil if it is unreadable or has another format.
    private func examine(_ objects: ArraySlice<ObjectBookmark>) -> [Bool?] {
        let (files, count) = (objects.map { try? self.input.open($0.path) }, ParquetEnvelope.tailBytes)
        let ends = files.map { $0.map { $0.prefetch([0..<count, max($0.byteCount - count, 0)..<$0.byteCount]) } }
        defer { extendLifetime(ends) }
        return zip(objects, files).map { object, file in
            guard let file else { return nil }
            return try? ParquetEnvelope.isComplete(object.path, size: file.byteCount, read: file.bytes)
        }
    }

    private func takeExpired(_ checkpointed: () -> [String]) -> [(name: String, checkpointName: String)] {
        guard self.state.withLock({ $0.ledger.hasMissing }) else { return [] }
        let names: [String] = checkpointed()
        return self.state.withLock { $0.ledger.takeExpired(checkpointed: names) }
    }

    func warn(_ notes: [String]) {
        let (log, new) = self.state.withLock { state in
            (state.advise, notes.filter { state.notes.insert($0).inserted })
        }
        for note in new { log?(note) }
    }

    /// The reason why the last listing failed.
    var failure: String? { self.state.withLock { $0.failure } }

    /// Returns the time up to which all objects are known, or nil during an outage.
    func confirmation() -> ContinuousClock.Instant? {
        let time = self.state.withLock { state in
            if state.objectCount == nil { self.probe(&state) }
            return state.confirmedAt
        }
        let isRetrying = self.input.patterns.contains { (try? self.input.stores.store(for: $0.url).problem) != nil }
        return isRetrying || self.failure != nil ? nil : time
    }

    /// Checks that the bucket can be listed, so that a worker process does not mistake an outage for a silence.
    private func probe(_ state: inout State) {
        if let (start, pages) = state.probes {
            let results = pages.compactMap(\.result)
            guard results.count == pages.count, .current - start >= .milliseconds(Self.intervalMilliseconds.lowerBound)
            else { return }
            state.confirm(start)
            for case .failure(let error) in results { state.failure = error.message }
        }
        let pages = self.input.patterns.compactMap { _, url in
            let prefix = url.with(key: KeyPattern(url.key, isRecursive: nil).prefix).folderPrefix + "_weir-probe"
            return try? self.input.stores.store(for: url).list(prefix: prefix, isRecursive: false, after: nil)
        }
        state.probes = (.current, pages)
    }

    func makeStreamReader(wake: @escaping @Sendable () -> Void) -> any StreamReader {
        FollowedObjectReader(self, wake: wake)
    }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        throw self.isEndless
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        throw self.isEndless
    }
}
