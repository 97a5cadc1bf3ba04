internal import ConnectorKit
internal import Locks
internal import ObjectStorage
internal import Platform

/// The source for `distributed-files` with `:follow true` in a bucket, where each version of an object is a split.
///
/// Isolation: any thread.
final class FollowedObjects: StreamSource, CapableSource {
    private struct State {
        /// The name under which each object is known to the stream, by ``ObjectBookmark/identity``.
        var names: [String: String] = [:]
        var paths: Set<[UInt8]> = []
        var expired = ExpiredObjects()

        /// The objects that an earlier run had not finished, until a listing shows whether they still exist.
        var unfinished: [ObjectBookmark] = []
        var isResumed = false

        /// The typed objects of the last listing that are not read yet, by their identity.
        var waiting: [String: Wait] = [:]
        var log: (@Sendable (String) -> Void)?

        /// The callback for warnings that do not mean that records were lost or repeated.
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
    private let input: RemoteInput
    private let startsAtEnd: Bool
    private let state = Mutex(State())

    init(_ files: FilesSource, _ input: RemoteInput, startsAtEnd: Bool, typed: TypedFiles? = nil) {
        (self.files, self.input, self.startsAtEnd, self.typed) = (files, input, startsAtEnd, typed)
    }

    var summary: String { self.files.summary }
    var sourceCapabilities: SourceCapabilities {
        .init { ($0.followsFiles, $0.logWarnings, $0.takeExpired) = (true, self.logWarnings, self.takeExpired) }
    }

    /// The interval, which allows about one request a second, because a page has 1,000 objects.
    var discoveryMilliseconds: Int64 {
        let (count, range) = (Int64(self.state.withLock { $0.objectCount ?? 0 }), Self.intervalMilliseconds)
        return min(max(count, range.lowerBound), range.upperBound)
    }

    func title(ofSplit name: String) -> String { ObjectBookmark(name: name)?.path ?? name }

    func logWarnings(to log: @escaping @Sendable (String) -> Void) {
        // A stream that restarts in the same process must not remember the objects of its earlier run.
        self.state.withLock { $0 = State(log: log, advise: ConnectorCaller.current?.warn ?? log) }
    }

    func recall(_ splits: [StreamSplit]) {
        // The unnamed sources of a union also receive each other's splits.
        let prefixes = self.input.patterns.map { KeyPattern($0.name, isRecursive: nil).prefix }
        let own = splits.compactMap { ObjectBookmark(name: $0.name) }.filter { bookmark in
            prefixes.contains { bookmark.path.utf8.starts(with: $0.utf8) }
        }
        self.state.withLock { state in
            for bookmark in own { state.names[bookmark.identity] = bookmark.name }
            state.paths.formUnion(own.filter { !$0.version.isEmpty }.map { Array($0.path.utf8) })
            state.unfinished = own.filter { $0.state == .open }
            state.isResumed = !own.isEmpty
        }
    }

    func discoverSplits() throws(ConnectorError) -> [StreamSplit] {
        let isNew = self.state.withLock { !$0.isResumed }
        if isNew { self.state.withLock { ($0.names, $0.paths) = ([:], []) } }
        let splits = try self.discover(skips: self.startsAtEnd && isNew)
        self.state.withLock { state in
            for identity in state.expired.takeRestored(state.names) { state.names[identity] = nil }
        }
        // This split waits like an empty partition, and records in checkpoints that the source has started.
        let empty = ObjectBookmark(state: .done, path: self.input.patterns[0].name, version: "")
        let isNeeded = splits.isEmpty || self.state.withLock { $0.names[empty.identity] != nil }
        return (isNeeded ? [StreamSplit(name: empty.name, position: 0)] : []) + splits
    }

    func discoverLaterSplits() throws(ConnectorError) -> [StreamSplit] { try self.discover(skips: false) }

    private func discover(skips: Bool) throws(ConnectorError) -> [StreamSplit] {
        let start = ContinuousClock.Instant.current
        var notes: [String] = []
        defer { self.warn(notes) }
        let files: [FileFinder.File]
        do { files = try self.input.list(noting: { self.warn([$0], isAdvice: true) }) } catch {
            // The failure of the first listing fails the stream, so it needs no warning.
            if self.state.withLock({ $0.failure == nil && $0.objectCount != nil }) {
                self.warn([error.message], isAdvice: true)
            }
            self.state.withLock { $0.failure = error.message }
            throw error
        }
        let listed = files.sorted { $0.modifiedNanoseconds < $1.modifiedNanoseconds }
            .map { ObjectBookmark(state: skips ? .done : .open, path: $0.path, version: $0.version ?? "") }
        let found = self.typed == nil || skips ? listed : self.withoutUnfinished(listed, now: start, notes: &notes)
        let identities = found.map(\.identity)
        return self.state.withLock { state in
            for (bookmark, identity) in zip(found, identities) where state.names[identity] == nil {
                let wasRead = state.expired.wasRead(identity)
                state.names[identity] = wasRead ? ObjectBookmark.name(.done, identity) : bookmark.name
                guard !state.paths.insert(Array(bookmark.path.utf8)).inserted, !wasRead else { continue }
                notes.append("'\(bookmark.path)' was replaced, so all records of its new version are read")
            }
            let present = Set(state.unfinished.isEmpty ? [] : identities)
            notes += state.unfinished.filter { !present.contains($0.identity) }.map(Self.loss)
            (state.unfinished, state.objectCount) = ([], found.count)
            state.confirm(start)
            state.expired.noteListing(identities, known: state.names.keys)
            return identities.compactMap { state.names[$0] }.map { StreamSplit(name: $0, position: 0) }
        }
    }

    /// Omits the new objects that have no footer, because some file systems list a file while it is being written.
    private func withoutUnfinished(
        _ listed: [ObjectBookmark],
        now: ContinuousClock.Instant,
        notes: inout [String]
    ) -> [ObjectBookmark] {
        let (new, earlier) = self.state.withLock { state in
            (listed.filter { state.names[$0.identity] == nil }, state.waiting)
        }
        var waiting: [String: Wait] = [:]
        var unknown: [ObjectBookmark] = []
        for bookmark in new {
            guard case .footer(let since)? = earlier[bookmark.identity] else {
                unknown.append(bookmark)
                continue
            }
            waiting[bookmark.identity] = .footer(since: since)
            if now - since >= .milliseconds(FileTracker.abandonedMilliseconds) {
                notes.append(ParquetEnvelope.unfinishedWarning(bookmark.path))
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
        return waiting.isEmpty ? listed : listed.filter { waiting[$0.identity] == nil }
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
        guard self.state.withLock({ $0.expired.hasMissing }) else { return [] }
        let finished = checkpointed()
        return self.state.withLock { state in
            let identities = state.expired.take(finishedIn: finished, known: state.names.keys)
            let names = identities.compactMap { identity in
                state.names.removeValue(forKey: identity).map { ($0, ObjectBookmark.name(.done, identity)) }
            }
            // A replaced object leaves its path to its new version.
            if state.paths.count > 2 * state.names.count {
                state.paths = Set(
                    state.names.values.compactMap { ObjectBookmark(name: $0) }.map { Array($0.path.utf8) }
                )
            }
            return names
        }
    }

    private static func loss(of bookmark: ObjectBookmark) -> String {
        "'\(bookmark.path)' was removed or replaced before it was read completely, so its remaining records are lost"
    }

    func warn(_ notes: [String], isAdvice: Bool = false) {
        let (log, new) = self.state.withLock { state in
            (isAdvice ? state.advise : state.log, notes.filter { state.notes.insert($0).inserted })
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
