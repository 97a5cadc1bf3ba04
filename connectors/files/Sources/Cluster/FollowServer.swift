internal import ConnectorKit
internal import CoreTypes
private import Locks

/// A server that follows the files of this machine for streams that run elsewhere.
///
/// It stores nothing: if it loses a channel, the stream resumes from its checkpoint. Isolation: any thread.
final class FollowServer: Sendable {
    private struct Entry {
        let channel: ServedChannel
        var usedAt: Int64
    }

    /// The number of channels above which the least recently used one is closed.
    private static let channelLimit: Int = 1_024

    /// The time after which an unused channel is closed; backpressure can keep a reader from polling for a while.
    private static let expiryMilliseconds: Int64 = 300_000

    private let entries = Mutex<[UInt64: Entry]>([:])
    private let clock = FollowedFiles.Clock()
    private let heldLimit: Int
    private let decoder: FileDecoder?

    /// Creates a server that keeps `heldLimit` files of each source open; a node needs its descriptors for other work.
    init(heldLimit: Int = 16, decoder: FileDecoder? = nil) { (self.heldLimit, self.decoder) = (heldLimit, decoder) }

    /// Returns a page of a reply, which is empty if the channel is unknown, or nil if the channel is busy.
    func serve(_ bytes: [UInt8]) -> [UInt8]? {
        guard let call = try? FollowCall(bytes) else { return [] }
        let channel = self.entries.withLock { entries -> ServedChannel? in
            if call.request == .close { return entries.removeValue(forKey: call.channel)?.channel }
            if case .open(let settings) = call.request, entries[call.channel] == nil {
                guard settings.decoding == nil || self.decoder != nil else { return nil }
                if entries.count >= Self.channelLimit,
                    let oldest = entries.min(by: { $0.value.usedAt < $1.value.usedAt })
                {
                    entries[oldest.key] = nil
                }
                let known = entries.values.first { $0.channel.source.settings.source == settings.source }?.channel
                    .source
                let source = known ?? ServedSource(settings, heldLimit: self.heldLimit, decoder: self.decoder)
                entries[call.channel] = Entry(channel: ServedChannel(source), usedAt: 0)
            }
            entries[call.channel]?.usedAt = self.clock.now()
            return entries[call.channel]?.channel
        }
        guard let channel else { return [] }
        return channel.serve(call)
    }

    func expire() {
        let now = self.clock.now()
        self.entries.withLock { $0 = $0.filter { now - $0.value.usedAt < Self.expiryMilliseconds } }
    }
}

/// The scans that the channels of one source share.
private final class ServedSource: Sendable {
    /// The warnings and edits that the next reply on any channel carries.
    ///
    /// Only requests cause scans, so it holds the findings of one scan for each channel at most.
    final class Notices: Sendable {
        let unsent = Mutex<(warnings: [String], edits: [String])>(([], []))
    }

    let settings: FollowSettings
    let files: FollowedFiles
    let notices = Notices()

    init(_ settings: FollowSettings, heldLimit: Int, decoder: FileDecoder?) {
        self.settings = settings
        self.files = FollowedFiles(
            patterns: settings.selection.patterns,
            isRecursive: settings.selection.isRecursive,
            encoding: settings.encoding.flatMap { TextEncoding(name: $0) },
            startsAtEnd: settings.startsAtEnd,
            rotates: settings.rotates,
            allowsPartial: settings.selection.allowsPartial,
            typed: settings.decoding.flatMap { options in decoder.map { TypedFiles(options: options, decoder: $0) } },
            heldLimit: heldLimit
        )
        let log: @Sendable (String) -> Void = { [notices] text in notices.unsent.withLock { $0.warnings.append(text) } }
        // A warning about a column must reach the user, and replies have no separate list for advice.
        self.files.setLog(log, advice: settings.decoding == nil ? nil : log)
    }

    deinit { self.files.releaseFiles() }

    func discover(
        _ urgency: FollowRequest.Urgency,
        reportsEdits: Bool,
        watched: [String],
        into reply: inout FollowReply
    ) throws(ConnectorError) {
        if reportsEdits { self.files.setReport { [notices] text in notices.unsent.withLock { $0.edits.append(text) } } }
        if urgency == .complete { self.files.requestCompleteScan() }
        if urgency != .whenDue { self.files.requestScan() }
        // The scan's time is read before its files, because a reader may start another scan in between.
        reply.splits = try self.files.discover(all: false)
        let overview = self.files.overview(including: watched)
        reply.splits += try self.files.discover(all: false)
        reply.age = overview.settledAt.map { max(0, self.files.clock.now() - $0) }
        reply.fingerprints = overview.named.map { $0.map { FileBookmark(record: $0.record).name } ?? "" }
        reply.fileCount = overview.fileCount
        reply.byteCount = overview.byteCount
    }

    func recognise(_ name: String) -> Recognition {
        let disk = DiskInspector(held: [:], encoding: self.files.encoding)
        guard let record = FileBookmark(StreamSplit(name: name, position: 0))?.record,
            let file = disk.file(at: record.location) ?? disk.file(at: record.path),
            case .content(let sample) = disk.inspect(file)
        else { return .absent }
        let checksAnchor = record.kind == .plain || record.kind == .typed
        switch record.match(file, on: disk, holeEnd: sample.start, checksAnchor: checksAnchor) {
        case .full: return record.isSameInode(as: file, sample) ? .original : .copy
        case .shorter: return .shorter
        case .unknown: return .absent
        case .different: return sample.head.count < record.head.length ? .shorter : .different
        }
    }
}

private final class ServedChannel: Sendable {
    private struct State {
        var sequence: UInt64 = 0
        var reply: [UInt8] = []
        var reader: ServedReader?
        var searched: DiskInspector?
    }

    let source: ServedSource
    private let state = Mutex(State())

    init(_ source: ServedSource) { self.source = source }

    func serve(_ call: FollowCall) -> [UInt8]? {
        self.state.withLockIfAvailable { state -> [UInt8] in
            if call.sequence == state.sequence + 1 {
                var reply = FollowReply()
                do throws(ConnectorError) { try self.perform(call.request, &state, &reply) } catch {
                    reply.failure = error.message
                }
                (reply.warnings, reply.edits) = self.source.notices.unsent.withLock { exchange(&$0, with: ([], [])) }
                state.sequence = call.sequence
                state.reply = reply.bytes
            }
            guard call.sequence == state.sequence else { return [] }
            return Array(state.reply.dropFirst(call.offset).prefix(FollowCall.pageBytes))
        }
    }

    private func perform(
        _ request: FollowRequest,
        _ state: inout State,
        _ reply: inout FollowReply
    ) throws(ConnectorError) {
        switch request {
        case .open, .close: break
        case .recognise(let names): reply.recognitions = names.map(self.source.recognise)
        case .findRotated(let paths):
            // The requests of a search share the listings of its directories.
            let disk = state.searched ?? DiskInspector(held: [:], encoding: self.source.files.encoding)
            state.searched = paths.count < FollowRequest.splitLimit ? nil : disk
            reply.fingerprints = RotatedCopies.find(ofLogs: paths, on: disk).map { FileBookmark(record: $0).name }
        case .recall(let splits): self.source.files.recall(splits, isRead: false)
        case .discover(let urgency, let reportsEdits, let watched):
            try self.source.discover(urgency, reportsEdits: reportsEdits, watched: watched, into: &reply)
        case .add(let splits):
            state.reader = state.reader ?? ServedReader(self.source)
            try state.reader?.add(splits)
        case .poll(let paused, let resumed): try state.reader?.poll(paused: paused, resumed: resumed, into: &reply)
        }
    }
}

/// A reader that reports the changes of its splits together with its records.
private final class ServedReader {
    private let reader: FollowingReader
    private let block = MessageBlock(capacity: 4_096)
    private var reported: [FollowReply.SplitState?] = []

    /// The scan after which all splits were last compared, or nil if the reader has done more since.
    private var comparedScan: Int?
    private var hasRead: Bool = false

    init(_ source: ServedSource) {
        self.reader = FollowingReader(source.files, ends: source.settings.ends, awaitsAssignments: false)
    }

    func add(_ splits: [StreamSplit]) throws(ConnectorError) {
        try self.reader.add(splits)
        self.reported += splits.map { _ in nil }
        self.comparedScan = nil
    }

    func poll(paused: [Int], resumed: [Int], into reply: inout FollowReply) throws(ConnectorError) {
        for index in paused where index < self.reported.count { try self.reader.setPaused(index, true) }
        for index in resumed where index < self.reported.count { try self.reader.setPaused(index, false) }
        try self.reader.poll(into: self.block)
        reply.records = RecordPage.bytes(of: self.block)
        var changed: [Int] = []
        for index in 0..<self.block.count where self.block[index].split != changed.last {
            changed.append(self.block[index].split)
        }
        let hasDrained = exchange(&self.hasRead, with: !changed.isEmpty) && changed.isEmpty
        if exchange(&self.comparedScan, with: self.reader.scanNumber) != self.reader.scanNumber || hasDrained {
            changed = Array(self.reported.indices)
        }
        for index in changed {
            let state = FollowReply.SplitState(
                index: index,
                name: self.reader.currentName(of: index),
                end: self.reader.endPosition(of: index),
                isCaughtUp: self.reader.advance(of: index) == .caughtUp,
                isRetired: self.reader.isRetired(index)
            )
            if exchange(&self.reported[index], with: state) != state { reply.states.append(state) }
        }
        reply.age = self.reader.readerCapabilities.coverage.age().map { max(0, $0) }
        reply.expectsSplit = self.reader.expectsSplit
        reply.obstacle = self.reader.warning
    }
}
