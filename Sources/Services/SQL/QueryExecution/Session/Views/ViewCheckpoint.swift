package import Columns
internal import CoreTypes
package import JobsCore
package import Pieces
package import Storage
package import ViewSnapshots

/// A committed checkpoint of a materialized view's job, as its readers see it.
package struct ViewCheckpoint: Sendable {
    package let manifest: CheckpointManifest
    private let summary: ViewSummary
    private let input: ViewInput

    /// The blob and the index of each piece, and its identity, which is derived from the blob's hash.
    private var pieces: [(id: String, blob: CheckpointManifest.Blob, index: Int)] = []
    private var runs = StoredRuns()

    /// The error of a row that the view omits, and that has not been corrected yet.
    package private(set) var rowError: String?

    /// The error of such a row whose table has the option `on_error`.
    package private(set) var skippedRow: String?

    /// The start of the name of the piece with such errors, which continues with `!` or `?` and one of their messages.
    package static let errorsPrefix = "errors:"

    /// Returns nil unless the manifest belongs to a view; `part` selects one table of a capture.
    package init?(_ manifest: CheckpointManifest, part: Int? = nil) {
        let stage = part.map { $0 == 0 ? "result/sink" : "result.\($0 + 1)/sink" }
        guard
            let first = manifest.pieces.first(where: {
                stage ?? $0.owner.operatorID == $0.owner.operatorID && ViewSummary(name: $0.name) != nil
            }),
            let summary = ViewSummary(name: first.name)
        else { return nil }
        (self.manifest, self.summary, self.input) = (manifest, summary, manifest.viewInput)
        for piece in manifest.pieces where piece.owner == first.owner && piece != first {
            guard !piece.name.hasPrefix(Self.errorsPrefix) else {
                let message = String(decoding: piece.name.utf8.dropFirst(Self.errorsPrefix.count + 1), as: UTF8.self)
                if piece.name.utf8.starts(with: (Self.errorsPrefix + "?").utf8) {
                    self.skippedRow = message
                } else {
                    self.rowError = message
                }
                continue
            }
            guard self.pieces.count < StoredRuns.pieceLimit,
                let blob = manifest.blobs.first(where: { $0.owner == piece.owner && $0.checkpoint == piece.checkpoint })
            else { return nil }
            let id = "\(blob.file)/\(piece.index)"
            self.pieces.append((id, blob, piece.index))
            self.runs.append(name: piece.name, id: id)
        }
    }

    package var order: [Int] { self.summary.key }
    package var rowCount: Int64 { self.summary.rowCount }

    /// The size that `max_size` limits.
    package var byteCount: Int64 { self.summary.byteCount }

    /// Whether the job has caught up with its input at least once.
    package var isReady: Bool { self.coveredAt != nil }

    /// The time in milliseconds since 1970 up to which all input is included.
    package var coveredAt: Int64? { self.input.coveredAt }

    /// The newest request to catch up that the checkpoint satisfies, or 0.
    package var token: Int64 { self.input.token }

    /// The time in milliseconds since 1970 at which the rows may last have changed.
    package var changedAt: Int64 { self.input.changedAt ?? self.manifest.createdAt }

    /// The watermark of the rows in milliseconds, or the lowest number if they have none.
    package var watermark: Int64 {
        let stage = self.manifest.pieces.first { ViewSummary(name: $0.name) != nil }?.owner.operatorID ?? ""
        return self.manifest.stageWatermarks.filter { $0.key.hasPrefix(stage + "<") }.values.min() ?? .min
    }

    /// The time for which the rows of a view without a version count as the newest.
    private static let unversionedMilliseconds: Int64 = 86_400_000

    /// Returns the version of the rows, which includes the view itself as an origin.
    package func version(ofView oid: Int, job: UInt64, generation: Int64) -> SourceVersion {
        let createdAt: Int64 = self.manifest.createdAt
        var version =
            self.input.version ?? SourceVersion(time: createdAt, until: createdAt + Self.unversionedMilliseconds)
        var digests: [Int: UInt64] = [:]
        for piece in self.manifest.pieces {
            guard let table = Self.table(ofStage: piece.owner.operatorID) else { continue }
            var digest: UInt64 = digests[table] ?? job
            // A run is identified by the checkpoint that has written it.
            for number in piece.name.hasPrefix("run-") ? [piece.checkpoint, Int64(piece.index)] : [] {
                var mixer = SplitMix64(seed: digest ^ UInt64(truncatingIfNeeded: number))
                digest = mixer.next()
            }
            digests[table] = digest
        }
        for table in self.input.unreadTables.keys { digests[table] = nil }
        version.origins[oid] = .init(
            time: version.time,
            digests: digests.mapValues { Int64($0 & (.max >> 2)) },
            read: [0],
            generation: generation
        )
        return version
    }

    /// Returns the number of the table whose rows a stage stores.
    private static func table(ofStage name: String) -> Int? {
        guard name.hasPrefix("result"), name.hasSuffix("/sink") else { return nil }
        return name == "result/sink" ? 0 : Int(name.dropFirst("result.".count).dropLast("/sink".count)).map { $0 - 1 }
    }

    /// The reason why the rows may be wrong, if there is one.
    package var doubt: String? { self.input.doubt }

    /// Describes the input of an older generation that this ready generation could not read, if there is any.
    package func lostInput(since old: ViewCheckpoint) -> String? { self.input.loss(since: old.input) }

    /// Returns the pieces by their identities, given the directory of the checkpoint within the state of a node.
    package func origins(in directory: String) -> [String: PieceOrigin]? {
        var origins: [String: PieceOrigin] = [:]
        for (id, blob, index) in self.pieces {
            origins[id] = PieceOrigin(
                directory: directory,
                file: blob.file,
                index: index,
                byteCount: blob.byteCount,
                storedByteCount: blob.storedByteCount
            )
            guard origins[id] != nil else { return nil }
        }
        return origins
    }

    /// Returns the blobs that ``load(_:after:in:open:)`` reads.
    package func missingBlobs(after previous: ViewSnapshot?) -> [CheckpointManifest.Blob] {
        let missing = self.runs.missingIDs(after: previous?.layout.key == self.order ? previous : nil)
        var seen: Set<String> = []
        return self.pieces.filter { missing.contains($0.id) && seen.insert($0.blob.file).inserted }.map(\.blob)
    }

    /// Returns the view's rows, and reads only the runs that `previous` lacks.
    package func load(
        _ fields: [Field],
        after previous: ViewSnapshot?,
        in space: RunSpace,
        open: (CheckpointManifest.Blob) throws(CheckpointError) -> StateBlobReader
    ) throws(QueryError) -> ViewSnapshot {
        let layout = try ViewLayout(fields.map(\.type.storage), key: self.order)
        let previous = previous?.layout == layout ? previous : nil
        let missing = self.runs.missingIDs(after: previous)
        var decoded: [String: ViewRun] = [:]
        for blob in self.missingBlobs(after: previous) {
            let wanted = self.pieces.filter { $0.blob.file == blob.file && missing.contains($0.id) }
            var decoders = Dictionary(wanted.map { ($0.index, RunDecoder(layout, in: space)) }) { $1 }
            do {
                var reader = try open(blob)
                while let (piece, chunk) = try reader.next() { try decoders[piece]?.append(chunk) }
            } catch {
                throw error as? QueryError ?? QueryError("input", "\(error)", cause: .transient)
            }
            for piece in wanted { decoded[piece.id] = try decoders[piece.index]?.finish() }
        }
        let snapshot = try self.runs.snapshot(layout, decoded: decoded, after: previous, in: space)
        guard ViewSummary(snapshot) == self.summary else { throw .damagedView("its size differs from its manifest") }
        return snapshot
    }
}
