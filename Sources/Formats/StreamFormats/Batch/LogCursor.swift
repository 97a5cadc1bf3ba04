internal import ConnectorKit
internal import CoreTypes
internal import Platform
internal import TableKit

/// A blocking reader of ranges of different partitions.
///
/// Isolation: one thread.
final class LogCursor {
    /// The time without any message after which the read fails with a retryable error.
    private static let silenceLimitMilliseconds: Int64 = 60_000
    private static let warningMilliseconds: Int64 = 2_000
    private static let pollMilliseconds: Int64 = 50

    /// The current messages, which are valid until the next call of ``advance()``.
    let block = MessageBlock(capacity: 4_096)
    private let polled = MessageBlock(capacity: 4_096)
    private let wakeup: Wakeup
    private let reader: any LogReader
    private let ranges: [LogRange]
    private let warn: (String) -> Void
    fileprivate var times: Range<Int64>?
    private var pending: Set<Int>

    init(
        _ source: any LogSource,
        _ ranges: [LogRange],
        warn: @escaping (String) -> Void = { _ in }
    ) throws(ConnectorError) {
        let wakeup = Wakeup()
        self.reader = try source.makeLogReader { wakeup.signal() }
        (self.wakeup, self.ranges, self.warn) = (wakeup, ranges, warn)
        (self.times, self.pending) = (source.scan.times, Set(ranges.indices))
        self.block.reader = self.reader
        try self.reader.add(ranges.map { StreamSplit(name: $0.name, position: $0.offsets.lowerBound) })
    }

    deinit { self.reader.close() }

    func name(of index: Int) -> String { self.ranges[self.block[index].split].name }

    func place(of index: Int) -> String {
        "the record at offset \(self.block[index].position) of '\(self.name(of: index))'"
    }

    /// Reads the next messages, or returns false at the end of the ranges.
    func advance() throws(ConnectorError) -> Bool {
        self.block.removeAll()
        var (since, hasWarned) = (ContinuousClock.Instant.current, false)
        while self.block.count == 0, let first = self.pending.first {
            try self.poll()
            guard self.polled.count == 0, !self.pending.isEmpty else {
                since = .current
                continue
            }
            if ConnectorCaller.current?.isCancelled() == true {
                throw ConnectorError(.external, retry: .never, "the job was cancelled")
            }
            let silence = Int64((.current - since) / .milliseconds(1))
            if silence >= Self.warningMilliseconds, !hasWarned, let reason = self.reader.warning {
                self.warn("the job waits to read '\(self.ranges[first].name)': \(reason)")
                hasWarned = true
            }
            guard silence < Self.silenceLimitMilliseconds else {
                let reason = self.reader.warning ?? "no message has arrived for \(silence / 1_000) s"
                let message = "cannot read '\(self.ranges[first].name)': \(reason)"
                throw ConnectorError(.external, retry: .after(.seconds(1)), message)
            }
            self.wakeup.wait(milliseconds: Self.pollMilliseconds)
        }
        return self.block.count > 0
    }

    private func poll() throws(ConnectorError) {
        try self.reader.poll(into: self.polled)
        // The last offsets may hold no messages, because of transaction markers or compaction.
        var finished = self.pending.filter { self.reader.advance(of: $0) == .caughtUp }
        let times = self.times
        for index in 0..<self.polled.count {
            let message = self.polled[index]
            let end = self.ranges[message.split].offsets.upperBound
            if message.position >= end - 1 { finished.insert(message.split) }
            if message.position < end, times?.contains(message.timestamp ?? 0) != false { self.block.append(message) }
        }
        for split in finished where self.pending.remove(split) != nil && !self.pending.isEmpty {
            try self.reader.setPaused(split, true)
        }
    }
}

/// The limits of the sample from which a format infers columns.
private enum LogSample {
    static let partitionLimit = 16
    static let messageCount = 20_480
    static let bytesLimit = 16 << 20
}

extension LogSource {
    /// Returns the values or keys of the oldest and the newest messages, in an order that does not depend on timing.
    func sample(_ part: MessageContext.Part) throws(ConnectorError) -> [[UInt8]] {
        var ranges = self.scan.times == nil ? [] : try self.ranges(isWhole: false) { _ in }
        if ranges.isEmpty { ranges = try self.ranges(isWhole: true) { _ in } }
        let count = min(ranges.count, LogSample.partitionLimit)
        ranges = (0..<count).map { ranges[$0 * ranges.count / count] }
        let share = LogSample.messageCount / max(2 * count, 1)
        let oldest = ranges.map { LogRange($0.name, $0.offsets.prefix(share)) }
        let newest = ranges.map { LogRange($0.name, $0.offsets.dropFirst(share).suffix(share)) }
        var sample: [[UInt8]] = []
        for ranges in [oldest, newest.filter { !$0.offsets.isEmpty }] where !ranges.isEmpty {
            let cursor = try LogCursor(self, ranges)
            cursor.times = nil
            var parts = ranges.map { _ in (messages: [[UInt8]](), freeBytes: LogSample.bytesLimit / (2 * count)) }
            while parts.contains(where: { $0.freeBytes > 0 }), try cursor.advance() {
                for index in 0..<cursor.block.count where parts[cursor.block[index].split].freeBytes > 0 {
                    let message = cursor.block[index]
                    guard let bytes = unsafe part == .key ? message.key : message.value else { continue }
                    parts[message.split].messages.append(unsafe Array(bytes))
                    parts[message.split].freeBytes -= bytes.count
                }
            }
            sample += parts.flatMap(\.messages)
        }
        return sample
    }
}
