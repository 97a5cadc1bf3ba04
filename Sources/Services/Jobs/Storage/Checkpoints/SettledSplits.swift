package import CoreTypes
package import Engine
internal import Pieces

/// The splits of files and objects that a stream stores in pieces instead of its manifest, so that a checkpoint writes
/// only those that have changed.
///
/// A chunk has a `split` line of a manifest for each added split, and an `unsplit NAME` line for each removed one.
package struct SettledSplits {
    /// The owner of the pieces, which is no operator's ID.
    package static let owner = StateOwner(operatorID: "(splits)", subtask: 0)
    private static let pieceName = "splits"

    /// The number of splits in the manifest from which they move to a piece.
    package static let inlineLimit = 64
    private static let chunkLineLimit = 4_096

    private var stored: [String: SplitProgress] = [:]

    /// The stored splits that the last manifest had, in its order, which the next one usually repeats.
    private var order: [SplitProgress] = []
    private var totals = CheckpointManifest.SettledTotals()
    private var chain = PieceChain()

    /// The changes of the checkpoint in progress.
    private var open: (number: Int64, chain: PieceChain, added: [SplitProgress], removed: [SplitProgress])?

    package init() {}

    /// Moves splits from a manifest to pieces, and returns those pieces.
    package mutating func freeze(
        _ manifest: inout CheckpointManifest,
        where isEligible: (SplitProgress) -> Bool
    ) -> [StatePiece] {
        self.open = nil
        guard !self.stored.isEmpty || manifest.splits.count >= Self.inlineLimit else { return [] }
        let (kept, inline, added, removed) = self.classify(manifest.splits, isEligible)
        self.order = kept
        var (totals, chain) = (self.totals, self.chain)
        totals.update(adding: added, removing: removed)
        var lines =
            removed.map { "unsplit \(CheckpointManifest.escaped($0.name))" } + added.map(CheckpointManifest.line)
        let changedBytes = lines.reduce(0) { $0 + $1.utf8.count }
        // A sweep would need an order of the names, so the pieces are rewritten when most of them are obsolete.
        if totals.count == 0 || chain.plan(changedBytes: changedBytes, liveBytes: totals.byteCount) == .whole {
            chain = PieceChain()
            lines = (kept + added).map(CheckpointManifest.line)
        }
        var absorbed: [PieceChain.Link] = []
        if !lines.isEmpty {
            let byteCount = lines.reduce(0) { $0 + $1.utf8.count }
            let link = PieceChain.Link(
                checkpoint: manifest.number,
                index: 0,
                keyCount: lines.count,
                byteCount: byteCount
            )
            absorbed = chain.append(link, liveBytes: totals.byteCount)
        }
        self.open = (manifest.number, chain, added, removed)
        (manifest.splits, manifest.settled) = (inline, totals.count == 0 ? nil : totals.stored)
        return chain.links.map { link in
            let isNew = link.checkpoint == manifest.number
            return StatePiece(
                name: Self.pieceName,
                id: PieceID(checkpoint: link.checkpoint, index: link.index),
                keyCount: link.keyCount,
                content: isNew ? Lines(lines: lines) : nil,
                absorbed: isNew ? absorbed.map { PieceID(checkpoint: $0.checkpoint, index: $0.index) } : []
            )
        }
    }

    /// Divides the splits by where the next checkpoint has them; of two with the same name, one stays in the manifest.
    private func classify(
        _ splits: [SplitProgress],
        _ isEligible: (SplitProgress) -> Bool
    ) -> (kept: [SplitProgress], inline: [SplitProgress], added: [SplitProgress], removed: [SplitProgress]) {
        let (kept, others, removed) = self.matchInOrder(splits) ?? self.matchByName(splits)
        let removedNames = Set(removed.map(\.name))
        var (inline, added, names) = ([SplitProgress](), [SplitProgress](), Set<String>())
        for split in others {
            let isKept = self.stored[split.name] != nil && !removedNames.contains(split.name)
            if !isKept, isEligible(split), names.insert(split.name).inserted {
                added.append(split)
            } else {
                inline.append(split)
            }
        }
        return added.count < Self.inlineLimit ? (kept, others, [], removed) : (kept, inline, added, removed)
    }

    private typealias Match = (kept: [SplitProgress], others: [SplitProgress], removed: [SplitProgress])

    /// Finds the stored splits without hashing their names, or returns nil if any has changed or moved.
    private func matchInOrder(_ splits: [SplitProgress]) -> Match? {
        var (count, others) = (0, [SplitProgress]())
        for split in splits {
            if count < self.order.count, self.order[count] == split { count += 1 } else { others.append(split) }
        }
        return count == self.stored.count ? (self.order, others, []) : nil
    }

    private func matchByName(_ splits: [SplitProgress]) -> Match {
        var (kept, others) = ([SplitProgress](), [SplitProgress]())
        var found = Set<[String: SplitProgress].Index>(minimumCapacity: self.stored.count)
        for split in splits {
            if let index = self.stored.index(forKey: split.name), self.stored[index].value == split,
                found.insert(index).inserted
            {
                kept.append(split)
            } else {
                others.append(split)
            }
        }
        let missing = found.count == self.stored.count ? [] : self.stored.indices.filter { !found.contains($0) }
        return (kept, others, missing.map { self.stored[$0].value }.sorted { $0.name < $1.name })
    }

    /// Records the outcome of a checkpoint.
    package mutating func settle(_ number: Int64, isStored: Bool) {
        guard self.open?.number == number, let open = self.open.take() else { return }
        guard isStored else { return self.chain.noteAborted() }
        for split in open.removed { self.stored[split.name] = nil }
        for split in open.added { self.stored[split.name] = split }
        self.totals.update(adding: open.added, removing: open.removed)
        self.chain = open.chain
        self.chain.noteStored()
    }

    private struct Lines: FrozenState {
        let lines: [String]

        func encode(_ write: ([UInt8]) throws -> Void) throws {
            for start in stride(from: 0, to: self.lines.count, by: SettledSplits.chunkLineLimit) {
                try write(Array(self.lines[start...].prefix(SettledSplits.chunkLineLimit).joined(separator: "\n").utf8))
            }
        }
    }
}

extension CheckpointManifest {
    /// The number of splits in the pieces of ``SettledSplits``, and the sum of their positions.
    package struct Settled: Hashable, Sendable {
        package let count: Int
        package let positionSum: Int64
    }

    fileprivate struct SettledTotals {
        var (count, byteCount, positionSum) = (0, 0, Int64(0))

        /// The size of a line without the name of its split.
        private static let lineBytes = 40

        var stored: Settled { Settled(count: self.count, positionSum: self.positionSum) }

        mutating func update(adding added: [SplitProgress], removing removed: [SplitProgress]) {
            for (splits, sign) in [(added, 1), (removed, -1)] {
                self.count += sign * splits.count
                self.byteCount += sign * splits.reduce(0) { $0 + $1.name.utf8.count + Self.lineBytes }
                self.positionSum &+= Int64(sign) &* CheckpointManifest.positionSum(of: splits)
            }
        }
    }

    /// A number that changes whenever the stream has advanced in its input.
    package var positionSum: Int64 { Self.positionSum(of: self.splits) &+ (self.settled?.positionSum ?? 0) }

    private static func positionSum(of splits: [SplitProgress]) -> Int64 {
        splits.reduce(0) { $0 &+ $1.position &+ ($1.isFinished ? 1 : 0) }
    }
}

extension CheckpointStore {
    /// Returns a manifest that lists all splits itself, and has no pieces of ``SettledSplits``.
    package func expanded(_ stored: CheckpointManifest) throws(CheckpointError) -> CheckpointManifest {
        guard let settled = stored.settled else { return stored }
        let path = "\(self.directory)/checkpoint-\(stored.number)/manifest"
        var splits: [String: SplitProgress] = [:]
        var reader = CheckpointReader(of: SettledSplits.owner, in: stored, of: self)
        while let chunk = try reader.next()?.chunk {
            for line in chunk.split(separator: UInt8(ascii: "\n")) {
                let fields = line.split(separator: UInt8(ascii: " ")).map { String(decoding: $0, as: UTF8.self) }
                if fields.count == 2, fields[0] == "unsplit", let name = CheckpointManifest.unescaped(fields[1]) {
                    splits[name] = nil
                } else if fields.first == "split", let split = CheckpointManifest.split(fields) {
                    splits[split.name] = split
                } else {
                    throw .damaged(path, "one of its pieces has an invalid split")
                }
            }
        }
        var manifest = stored
        manifest.splits += splits.values.sorted { $0.name < $1.name }
        manifest.pieces.removeAll { $0.owner == SettledSplits.owner }
        manifest.blobs.removeAll { $0.owner == SettledSplits.owner }
        manifest.settled = nil
        guard splits.count == settled.count, manifest.positionSum == stored.positionSum else {
            throw .damaged(path, "its pieces do not have the splits that it names")
        }
        return manifest
    }
}
