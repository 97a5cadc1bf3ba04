internal import ConnectorKit
internal import CoreTypes
internal import DataCore
internal import DataService
internal import Engine
internal import Environment
internal import Locks
internal import Platform

/// The encoded records of one page of a queue or a change feed.
private struct FetchedPage: Sendable {
    var bytes: [UInt8] = []
    var records: [(position: Int64, end: Int)] = []

    /// The time at which the page was read.
    ///
    /// It serves as the timestamp of the records, because the store does not record timestamps.
    let time = SystemWallClock().millisecondsSince1970

    init(_ records: [CursorPage.Record]) {
        for record in records {
            if let key = record.key {
                StoredRecord.appendChange(key: key, value: record.value, to: &self.bytes)
            } else {
                self.bytes += record.value ?? []
            }
            self.records.append((Int64(clamping: record.position), self.bytes.count))
        }
    }
}

/// A background thread that prefetches pages and sends acknowledgements, because a subtask must not wait for the store.
private final class PageFetcher: Sendable {
    struct State {
        var pages: [FetchedPage] = []

        /// A lower bound on the number of records that remain in the store after the prefetched pages, or nil before
        /// the first response.
        var remainingCount: UInt64?
        /// The start of the last read, or nil if a request has failed since then.
        var confirmedAt: Duration?
        var warning: String?
        var failure: StoreFailure?

        /// The next position to acknowledge.
        var covered: UInt64?
        var closedAt: Duration?

        /// The position of the last record that the subtask had received when it closed the reader.
        var delivered: UInt64 = 0
    }

    let state = Mutex(State())
    let wakeup = Wakeup()
    private let thread = Mutex<PinnedThreads?>(nil)

    private static let pagesLimit = 2

    /// The maximum polling delay after an empty page.
    ///
    /// The delay doubles until it reaches this value.
    private static let pauseMillisecondsLimit: Int64 = 50
    private static let retryMilliseconds: Int64 = 500
    private static let renewalInterval: Duration = .milliseconds(QueueClaim.leaseMilliseconds / 3)

    /// The timeout for the final acknowledgement when the reader is closed.
    ///
    /// If the acknowledgement fails, the next run repeats it.
    private static let closingTimeout = Duration.seconds(3)

    var hasGivenUp: Bool {
        self.state.withLock { $0.closedAt }.map { SystemMonotonicClock().now - $0 > Self.closingTimeout } ?? false
    }

    func start(
        _ cursor: any StoreCursor,
        after position: UInt64,
        releases: Bool,
        wake: @escaping @Sendable () -> Void
    ) throws(EnvironmentError) {
        try self.thread.withLock { thread throws(EnvironmentError) in
            thread = try PinnedThreads(count: 1, name: "weir-fetch", isPinned: false) { _ in
                self.run(cursor, after: position, wake: wake)
                if releases { try? cursor.release() }
            }
        }
    }

    private func run(_ cursor: any StoreCursor, after start: UInt64, wake: () -> Void) {
        var (position, removed, pause) = (start, start, Int64(1))
        var claimedAt: Duration = SystemMonotonicClock().now
        while true {
            let (covered, hasCapacity, isClosed) = self.state.withLock { state in
                (state.covered.take(), state.pages.count < Self.pagesLimit, state.closedAt != nil)
            }
            do throws(StoreFailure) {
                if let covered { try cursor.acknowledge(through: covered) }
                removed = covered ?? removed
                if isClosed {
                    let delivered: UInt64 = self.state.withLock { $0.delivered }
                    if delivered < position { try cursor.claim(through: delivered) }
                    return
                }
                if removed < position, SystemMonotonicClock().now - claimedAt > Self.renewalInterval {
                    claimedAt = SystemMonotonicClock().now
                    try cursor.claim(through: position)
                }
                if hasCapacity, try self.fetch(cursor, after: &position, wake: wake) {
                    pause = 1
                    continue
                }
                pause = min(2 * pause, Self.pauseMillisecondsLimit)
            } catch {
                self.state.withLock { state in
                    state.covered = state.covered ?? covered
                    state.confirmedAt = nil
                    if error.isTransient { state.warning = error.message } else { state.failure = error }
                }
                guard error.isTransient, !isClosed else { return wake() }
                pause = Self.retryMilliseconds
            }
            self.wakeup.wait(milliseconds: pause)
        }
    }

    /// Fetches a page, and returns whether it had records.
    private func fetch(
        _ cursor: any StoreCursor,
        after position: inout UInt64,
        wake: () -> Void
    ) throws(StoreFailure) -> Bool {
        let startedAt = SystemMonotonicClock().now
        let page = try cursor.read(after: position)
        let fetched = FetchedPage(page.records)
        position = page.through
        let hasChanged = self.state.withLock { state in
            if !page.records.isEmpty { state.pages.append(fetched) }
            state.confirmedAt = page.isBlocked ? nil : startedAt
            state.warning =
                page.isBlocked
                ? "the rest of the snapshot cannot be read until a checkpoint completes; increase :retain" : nil
            return exchange(&state.remainingCount, with: page.remainingCount) != page.remainingCount
        }
        if hasChanged || !page.records.isEmpty { wake() }
        return !page.records.isEmpty
    }

    func acknowledge(before position: Int64) {
        self.state.withLock { $0.covered = UInt64(clamping: position - 1) }
        self.wakeup.signal()
    }

    func close(before position: Int64) {
        self.state.withLock {
            ($0.closedAt, $0.delivered) = (SystemMonotonicClock().now, UInt64(clamping: position - 1))
        }
        self.wakeup.signal()
        self.thread.withLock { $0.take()?.join() }
    }
}

/// A subtask's reader for the single split of a ``StoreSource``.
final class StoreReader: RemoteStreamReader {
    private let source: StoreSource
    private let wake: @Sendable () -> Void
    private var fetcher: PageFetcher?
    private var hasCheckpoints = true

    /// The page that is being delivered.
    ///
    /// Its bytes are in `memory`, and `index` identifies its next record.
    private var page = FetchedPage([])
    private var index = 0
    private let memory = SourceBlock(capacity: 64 << 10)

    /// The position after the last polled record.
    ///
    /// `acknowledged` is the position after the last acknowledged record.
    private var position: Int64 = 0
    private var acknowledged: Int64 = 0
    private var isPaused = false
    private var hasCaughtUp = false

    init(_ source: StoreSource, wake: @escaping @Sendable () -> Void) {
        self.source = source
        self.wake = wake
    }

    func add(_ splits: [StreamSplit]) throws(ConnectorError) {
        guard let split = splits.first else { return }
        guard splits.count == 1, self.fetcher == nil else {
            throw ConnectorError(.internal, retry: .never, "\(self.source.summary) has only one split")
        }
        let fetcher = PageFetcher()
        let (cursor, hasCheckpoints) = try self.source.reading { () throws(StoreFailure) in
            try self.source.cursor(of: split.name) { fetcher.hasGivenUp }
        }
        do throws(EnvironmentError) {
            let start = UInt64(clamping: split.position - 1)
            try fetcher.start(cursor, after: start, releases: !hasCheckpoints, wake: self.wake)
        } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
        (self.fetcher, self.hasCheckpoints) = (fetcher, hasCheckpoints)
        (self.position, self.acknowledged) = (split.position, split.position)
    }

    func setPaused(_ split: Int, _ isPaused: Bool) throws(ConnectorError) { self.isPaused = isPaused }

    func poll(into block: MessageBlock) throws(ConnectorError) {
        block.removeAll()
        guard let fetcher else { return }
        // By now, the subtask has finished processing the previous block.
        if !self.hasCheckpoints, self.acknowledged < self.position {
            self.acknowledged = self.position
            fetcher.acknowledge(before: self.position)
        }
        if self.index == self.page.records.count { try self.takePage(from: fetcher) }
        while !self.isPaused, !block.isFull, self.index < self.page.records.count {
            let start = self.index == 0 ? 0 : self.page.records[self.index - 1].end
            let (position, end) = self.page.records[self.index]
            let value = unsafe UnsafeRawBufferPointer(start: self.memory.base + start, count: end - start)
            var message = unsafe StreamMessage(
                value: value,
                key: nil,
                timestamp: self.page.time,
                position: position,
                split: 0
            )
            message.isEncodedValue = true
            block.append(message)
            (self.index, self.position) = (self.index + 1, position + 1)
        }
    }

    private func takePage(from fetcher: PageFetcher) throws(ConnectorError) {
        let (page, failure, isAtEnd) = fetcher.state.withLock { state in
            (state.pages.isEmpty ? nil : state.pages.removeFirst(), state.failure, state.remainingCount == 0)
        }
        if let failure { throw ConnectorError(failure, "read \(self.source.summary)") }
        guard let page else {
            self.hasCaughtUp = self.hasCaughtUp || isAtEnd
            return
        }
        (self.page, self.index) = (page, 0)
        self.memory.fill(with: page.bytes)
        fetcher.wakeup.signal()
    }

    /// Returns an estimate of the split's end position: the current position plus the number of unread records.
    ///
    /// Item numbers cannot be used for this, because they have gaps.
    func endPosition(of split: Int) -> Int64? {
        let waiting = self.fetcher?.state.withLock { state in
            state.remainingCount.map { Int64(clamping: $0) + Int64(state.pages.reduce(0) { $0 + $1.records.count }) }
        }
        return waiting.map { self.position + $0 + Int64(self.page.records.count - self.index) }
    }

    func confirmEnds() -> Int64? {
        self.fetcher?.state.withLock { $0.confirmedAt }.map {
            Int64((SystemMonotonicClock().now - $0) / .milliseconds(1))
        }
    }

    func gap(of split: Int) -> Int64 { 0 }

    func advance(of split: Int) -> SplitAdvance {
        self.hasCaughtUp ? .caughtUp : self.endPosition(of: split) == nil ? .unanswered : .reading
    }

    var warning: String? { self.fetcher?.state.withLock { $0.warning }.map { "\(self.source.summary): \($0)" } }

    func publish(_ positions: [StreamSplit]) {
        if let split = positions.first { self.fetcher?.acknowledge(before: split.position) }
    }

    func close() { self.fetcher.take()?.close(before: self.position) }
}
