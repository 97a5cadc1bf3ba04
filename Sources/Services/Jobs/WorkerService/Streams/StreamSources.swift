package import ConnectorKit
package import CoreTypes
internal import Storage
internal import TableKit

/// The sources of a stream, which are either a single source or the members of a union.
package struct StreamSources: Sendable {
    package struct Part: Sendable {
        /// The name of the source in the program, or an empty string if it has none.
        package let name: String
        package let source: any Source

        package init(name: String, source: any Source) {
            self.name = name
            self.source = source
        }

        /// Whether the source is bounded, that is, whether its input is finite.
        package var isBounded: Bool { (self.source as? any StreamSource)?.isBounded ?? true }
    }

    /// The sources.
    ///
    /// The array is never empty.
    package let parts: [Part]

    package init(_ parts: [Part]) {
        precondition(!parts.isEmpty, "a stream must have at least one source")
        self.parts = parts
    }

    /// A description of the sources for summaries and messages.
    package var summary: String { self.parts.map(\.source.summary).joined(separator: " and ") }

    /// Whether every source is bounded, that is, whether all input is finite.
    package var areBounded: Bool { self.parts.allSatisfy(\.isBounded) }

    /// Whether all input exists when the stream starts and can be replayed.
    package var areComplete: Bool { self.parts.allSatisfy { !($0.source is any StreamSource) } }

    /// Returns the display name of a split, given its name in checkpoints.
    package func title(ofSplit name: String) -> String {
        for part in self.parts where !part.name.isEmpty && name.hasPrefix("\(part.name):") {
            let title = (part.source as? any StreamSource)?.title(ofSplit: String(name.dropFirst(part.name.count + 1)))
            return title.map { "\(part.name):\($0)" } ?? name
        }
        let unnamed = self.parts.first { $0.name.isEmpty && $0.source is any StreamSource }
        return (unnamed?.source as? any StreamSource)?.title(ofSplit: name) ?? name
    }
}

extension Split {
    /// The hash of a remote split's version, which checkpoints store instead of a record's time.
    package var versionMark: Int64? { self.version.map { Int64(CheckpointManifest.hash($0.utf8) >> 16) } }

    /// The mark of a split that has been read to its end, by which a resumed stream notices that a local file has grown.
    package var finishedMark: Int64 { self.versionMark ?? self.weightBytes }
}

/// A discovered split, with the position at which a new job starts to read it.
package struct FoundSplit: Sendable {
    /// The index of the source that the split belongs to.
    package let part: Int

    /// The program's name for the split's source, or an empty string if the source is unnamed.
    package let sourceName: String

    /// The name of the split in checkpoints.
    ///
    /// It is stable as long as the program does not rename the source.
    package let name: String

    /// The name of the split within its source.
    package let localName: String
    package let position: Int64

    /// The file split to read, or nil for a split of a message stream.
    package let split: Split?

    /// The name in the restored checkpoint, if the source has renamed the split.
    package private(set) var formerName: String?

    fileprivate init(_ part: Int, of name: String, _ split: StreamSplit) {
        self.init(part, of: name, split.name, position: split.position, split: nil)
        self.formerName = split.formerName.map { name.isEmpty ? $0 : "\(name):\($0)" }
    }

    fileprivate init(_ part: Int, of name: String, _ localName: String, position: Int64, split: Split?) {
        self.part = part
        self.sourceName = name
        self.name = name.isEmpty ? localName : "\(name):\(localName)"
        self.localName = localName
        self.position = position
        self.split = split
    }
}

extension StreamSources {
    /// The target size of a file split.
    ///
    /// Splitting allows all threads to read one file in parallel.
    private static let splitBytes: Int64 = 16 << 20

    /// Lists the splits of all sources for a job that starts or resumes.
    ///
    /// `known` holds the split positions from the checkpoint. A source that has no splits in the checkpoint was added
    /// later, so it starts as it would in a new job, regardless of the other sources.
    ///
    /// `framing` returns the record framing of the source with a given index. `notify` receives a description of
    /// anything that a source is waiting for. `owner` identifies a job that takes checkpoints across its restarts.
    ///
    /// Throws if a source is unavailable or two splits have the same name.
    package func findSplits(
        framing: (Int) -> Framing,
        known: [String: Int64],
        owner: String? = nil,
        notify: @escaping @Sendable (String) -> Void = { _ in }
    ) throws(ConnectorError) -> [FoundSplit] {
        var found: [FoundSplit] = []
        let transactional = try self.transactionalSplits(known: known, owner: owner)
        for index in self.parts.indices {
            if let split = transactional[index] {
                found.append(FoundSplit(index, of: self.parts[index].name, split))
                continue
            }
            found += try self.splits(of: index, framing: framing(index), known: known, notify)
        }
        try Self.checkNames(found)
        return found
    }

    /// Lists the current splits of the streaming sources, or only of the source with the given index.
    ///
    /// A source that is unavailable is skipped and queried again later.
    ///
    /// Throws if two splits have the same name, or if a source cannot continue its search.
    package func findLaterSplits(of only: Int? = nil) throws(ConnectorError) -> [FoundSplit] {
        var found: [FoundSplit] = []
        for (index, part) in self.parts.enumerated() where index == only ?? index {
            guard let source = part.source as? any StreamSource else { continue }
            try source.capabilities.checkDiscovery?()
            // The source's reader reports the failure.
            guard let splits = try? source.discoverLaterSplits() else { continue }
            found += splits.map { FoundSplit(index, of: part.name, $0) }
        }
        try Self.checkNames(found)
        return found
    }

    private func splits(
        of index: Int,
        framing: Framing,
        known: [String: Int64],
        _ notify: @escaping @Sendable (String) -> Void
    ) throws(ConnectorError) -> [FoundSplit] {
        let part = self.parts[index]
        guard let source = (part.source as? any StreamSource)?.telling(notify) else {
            var splits: [Split] = try part.source.enumerateSplits(framing: framing, targetBytes: Self.splitBytes)
            // A checkpoint that has a connector's table as one split must not read its named splits again.
            let whole = Split(
                id: SplitID(rawValue: 0),
                resource: part.source.summary,
                start: 0,
                end: .max,
                weightBytes: 0
            )
            if part.source is OnePassSource, splits.first?.end == nil,
                self.splits(of: index, in: known).contains(where: { $0.name == "\(whole.resource)@0" })
            {
                splits = [whole]
            }
            return splits.map { split in
                let name = "\(split.resource)@\(split.start)"
                return FoundSplit(index, of: part.name, name, position: split.start, split: split)
            }
        }
        if known.isEmpty { return try self.initialSplits(of: index, source) }
        source.recall(self.splits(of: index, in: known))
        let later = try source.discoverLaterSplits().map { FoundSplit(index, of: part.name, $0) }
        if later.contains(where: { known[$0.formerName ?? $0.name] != nil }) { return later }
        return try self.initialSplits(of: index, source)
    }

    /// Returns whether a checkpoint's split has been read from a log that its source no longer selects.
    package func excludes(_ split: SplitProgress) -> Bool {
        guard split.recordTime != nil, !split.isFinished else { return false }
        let verdicts = self.parts.indices.compactMap { index -> Bool? in
            guard let local = self.splits(of: index, in: [split.name: split.position]).first else { return nil }
            return self.parts[index].source.capabilities.log?.excludes(split: local.name)
        }
        return !verdicts.isEmpty && !verdicts.contains(false)
    }

    /// Returns the splits of a checkpoint that may belong to a source, with the names that the source uses.
    func splits(of index: Int, in known: [String: Int64]) -> [StreamSplit] {
        let prefix = self.parts[index].name.isEmpty ? "" : "\(self.parts[index].name):"
        return known.compactMap { name, position in
            name.hasPrefix(prefix) ? StreamSplit(name: String(name.dropFirst(prefix.count)), position: position) : nil
        }
    }

    /// Returns the splits of a source with the positions at which a new job starts to read them.
    private func initialSplits(of index: Int, _ source: any StreamSource) throws(ConnectorError) -> [FoundSplit] {
        let name = self.parts[index].name
        return try source.discoverSplits().map { FoundSplit(index, of: name, $0) }
    }

    /// Checks that split names are unique, because a checkpoint stores one position per name.
    package static func checkNames(_ splits: [FoundSplit]) throws(ConnectorError) {
        var seen: Set<String> = []
        for split in splits where !seen.insert(split.name).inserted {
            throw ConnectorError(
                .user,
                retry: .never,
                "two sources of the union have a split named \(split.name), so a checkpoint cannot distinguish them; "
                    + "name one of the sources, as in (union SOURCE :second SOURCE), or read the source only once"
            )
        }
    }
}
