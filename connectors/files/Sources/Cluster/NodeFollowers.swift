internal import ConnectorKit
internal import CoreTypes

/// The discovery of followed files on the nodes that have disks of their own.
struct NodeFollowers {
    /// A file that is not read, because another node has the same one.
    private struct Copy {
        let name: String
        let reader: UInt32

        /// The time since which the other node has lacked some of the file's content.
        var differsSince: Int64?

        /// The length at the last comparison, and the length up to which the other node has had the content.
        var length: Int64
        var coveredLength: Int64?
    }

    var settings: FollowSettings
    private let route: FollowRoute
    private var channels: [UInt32: FollowChannel] = [:]
    private var copies: [UInt32: [Copy]] = [:]
    private var rule = CopyRule()
    private var hasNotedCopy: Bool = false

    /// The checkpoint's splits that their nodes have yet to report.
    private var recalled: [NodeSplitName: StreamSplit] = [:]

    /// The newest split of each path that is being read.
    private var newest: [String: NodeSplitName] = [:]

    /// The time up to which all files have been discovered.
    private(set) var settledAt: Int64?

    /// The number of a node's copies that one round compares.
    private static let watchedLimit: Int = 64

    /// The time for which copies may differ, because they are not written or rotated at the same moment.
    private static let differenceMilliseconds: Int64 = 10_000

    init(_ settings: FollowSettings, _ route: FollowRoute) {
        self.settings = settings
        self.route = route
    }

    private mutating func withChannel<Value>(
        to node: UInt32,
        _ body: (inout FollowChannel) throws(ConnectorError) -> Value
    ) throws(ConnectorError) -> Value {
        var channel: FollowChannel
        if let known = self.channels[node] {
            channel = known
        } else {
            channel = try FollowChannel(to: node, self.settings, self.route)
        }
        defer { self.channels[node] = channel }
        return try body(&channel)
    }

    mutating func recognise(_ names: [String], on node: UInt32) throws(ConnectorError) -> [Recognition] {
        try self.withChannel(to: node) { channel throws(ConnectorError) in try channel.recognise(names) }
    }

    mutating func follow(_ node: UInt32, continuing splits: [StreamSplit]) throws(ConnectorError) {
        _ = try self.withChannel(to: node) { channel throws(ConnectorError) in
            try channel.send(splits, as: FollowRequest.recall)
        }
        for split in splits.sorted(by: { Self.age(of: $0) < Self.age(of: $1) }) {
            let name = NodeSplitName(node: node, local: split.name)
            self.recalled[name] = split
            if FileBookmark(split)?.record.inode != 0 { self.newest[FileBookmark.path(in: split.name)] = name }
        }
    }

    private static func age(of split: StreamSplit) -> Int64 { FileBookmark(split)?.record.stamp.modified ?? 0 }

    mutating func close() {
        for var channel in exchange(&self.channels, with: [:]).values { channel.close() }
    }

    /// Returns the splits that the nodes have found since the last call.
    mutating func discover(isComplete: Bool) throws(ConnectorError) -> [StreamSplit] {
        let found = try self.askAll(isComplete ? .complete : .whenDue)
        // Files that appear together must be read together, or the first would make the records of the others late.
        return found.isEmpty ? [] : found + (try self.askAll(.now))
    }

    private mutating func askAll(_ urgency: FollowRequest.Urgency) throws(ConnectorError) -> [StreamSplit] {
        var found: [StreamSplit] = []
        var totals: [FileTotals] = []
        var times: [Int64?] = []
        for node in self.channels.keys.sorted().reversed() {
            let watched = self.copies[node, default: []].prefix(Self.watchedLimit).map(\.name)
            let request = FollowRequest.discover(urgency, reportsEdits: self.route.files.reportsEdits, watched: watched)
            let sentAt = self.route.files.clock.now()
            let reply = try self.withChannel(to: node) { channel throws(ConnectorError) in try channel.call(request) }
            times.append(reply.age.map { sentAt - $0 })
            totals.insert(FileTotals(nodes: [node], fileCount: reply.fileCount, byteCount: reply.byteCount), at: 0)
            try self.compareCopies(on: node, reply.fingerprints.prefix(watched.count))
            found += try self.admit(reply.splits, of: node)
        }
        self.route.cluster.report(totals, of: self.settings.selection.summary)
        self.settledAt = times.contains(nil) ? nil : times.compactMap(\.self).min()
        return found
    }

    private mutating func admit(_ splits: [StreamSplit], of node: UInt32) throws(ConnectorError) -> [StreamSplit] {
        var admitted: [StreamSplit] = []
        var new: [(split: StreamSplit, record: FileRecord)] = []
        for split in splits {
            let name = NodeSplitName(node: node, local: split.name)
            if let known = self.recalled.removeValue(forKey: name) {
                admitted.append(known.renamed(name.text))
            } else if !self.settings.selection.isPerNode, let bookmark = FileBookmark(split), !bookmark.isRetired {
                new.append((split, bookmark.record))
            } else {
                admitted.append(StreamSplit(name: name.text, position: split.position))
            }
        }
        var verdicts: [UInt32: [Recognition]] = [:]
        for other in self.channels.keys where other != node {
            verdicts[other] = try self.recognise(new.map(\.split.name), on: other)
        }
        for (index, (split, record)) in new.enumerated() {
            let name = NodeSplitName(node: node, local: split.name)
            switch try self.judge(record, on: node, others: verdicts.compactMapValues { $0.dropFirst(index).first }) {
            case .differs(let other):
                throw FileSelection.ambiguity("'\(record.path)' differs between node \(node) and node \(other)")
            case .copy(let reader):
                self.copies[node, default: []].append(Copy(name: split.name, reader: reader, length: record.length))
                guard !exchange(&self.hasNotedCopy, with: true) else { continue }
                self.route.files.advise(
                    "'\(record.path)' is read once, because \([node, reader].nodeList) have the same content there; "
                        + FileSelection.perNodeAdvice
                )
            case .read:
                self.newest[record.path] = name
                admitted.append(StreamSplit(name: name.text, position: split.position))
            }
        }
        return admitted
    }

    private mutating func judge(
        _ record: FileRecord,
        on node: UInt32,
        others: [UInt32: Recognition]
    ) throws(ConnectorError) -> CopyRule.Verdict {
        // The file that is being read may be shorter than this copy, or may have been removed since.
        if let known = self.newest[record.path], known.node != node, let other = others[known.node],
            other == .shorter || other == .absent
        {
            let own = try self.recognise([known.local], on: node).first
            if own?.isSame == true {
                let length = Self.record(named: known.local)?.length
                if other == .shorter || record.length <= length ?? 0 { return .copy(of: known.node) }
                throw FileSelection.ambiguity(
                    "'\(record.path)' has grown on node \(node), but was read from node \(known.node), which no longer has it"
                )
            }
            if other == .shorter { return .differs(from: known.node) }
        }
        return self.rule.judge(record.location, on: node, others: others)
    }

    /// Reports the copies that gained content of their own, and were rotated before this run.
    mutating func checkRotatedCopies(of splits: [StreamSplit]) throws(ConnectorError) {
        guard !self.settings.selection.isPerNode, self.channels.count > 1 else { return }
        var search = RotatedCopies(splits: splits)
        let paths = search.readers.keys.sorted()
        var rotated: [UInt32: [FileRecord]] = [:]
        for node in self.channels.keys {
            let replies = try self.withChannel(to: node) { channel throws(ConnectorError) in
                try channel.send(paths, as: FollowRequest.findRotated)
            }
            rotated[node] = replies.flatMap(\.fingerprints).compactMap(Self.record(named:))
        }
        for (node, records) in search.unread(among: rotated).sorted(by: { $0.key < $1.key }) {
            var unread = records
            // A copy may also be the beginning of a file that has not been rotated yet.
            for other in self.channels.keys where other != node {
                let verdicts = try self.recognise(unread.map { FileBookmark(record: $0).name }, on: other)
                unread = zip(unread, verdicts).filter {
                    !$1.isSame || search.readers[$0.path]?.contains(other) != true
                }.map(\.0)
            }
            try self.report(unread: unread, on: node)
        }
    }

    private func report(unread records: [FileRecord], on node: UInt32) throws(ConnectorError) {
        let losses: [String] = records.map {
            "'\($0.location)' had content on node \(node) that is not read, because the stream reads "
                + "'\($0.path)' from another node; \(FileSelection.perNodeAdvice)"
        }
        guard let loss = losses.first, !self.settings.selection.allowsPartial else {
            return self.route.files.warn(losses)
        }
        throw ConnectorError(.user, retry: .never, "\(loss), or set :allow-partial true to accept the loss").with(
            .lostInput
        )
    }

    private static func record(named name: String) -> FileRecord? {
        FileBookmark(StreamSplit(name: name, position: 0))?.record
    }

    /// Fails if a file that was taken for a copy has content of its own, as logs that start with the same header do.
    private mutating func compareCopies(on node: UInt32, _ fingerprints: ArraySlice<String>) throws(ConnectorError) {
        guard let watched = self.copies[node]?.prefix(fingerprints.count), !watched.isEmpty else { return }
        self.copies[node]?.removeFirst(watched.count)
        let now = self.route.files.clock.now()
        let removed = zip(watched, fingerprints).compactMap { copy, fingerprint -> FileRecord? in
            guard fingerprint.isEmpty, copy.differsSince != nil, let first = Self.record(named: copy.name) else {
                return nil
            }
            return copy.length > first.length ? first : nil
        }
        try self.report(unread: removed, on: node)
        let present = zip(watched, fingerprints).filter { !$1.isEmpty }
        for (reader, group) in Dictionary(grouping: present, by: \.0.reader) {
            for (index, verdict) in zip(group.indices, try self.recognise(group.map(\.1), on: reader)) {
                var copy = group[index].0
                let current = Self.record(named: group[index].1)
                // The length of converted content is unknown until it is read.
                copy.length = (current?.kind == .encoded ? current?.stamp.size : current?.length) ?? 0
                if verdict.isSame || verdict == .absent && current?.length == Self.record(named: copy.name)?.length {
                    copy.coveredLength = copy.length
                }
                // The other node may rotate its file at another time, or to another name.
                copy.differsSince = copy.coveredLength == copy.length ? nil : copy.differsSince ?? now
                guard now - (copy.differsSince ?? now) < Self.differenceMilliseconds else {
                    let path = FileBookmark.path(in: copy.name)
                    throw FileSelection.ambiguity("'\(path)' differs between node \(node) and node \(reader)")
                }
                self.copies[node]?.append(copy)
            }
        }
    }
}
