package import Columns
package import Pieces

/// The state of a stage that keeps a snapshot of its input, without a copy of the rows.
///
/// Each part of a run is a piece that names its origin, so that a checkpoint can link the input's blob.
package struct RunReferences {
    private static let prefix: String = "input-"

    /// The rows, or nil while they are being restored.
    package private(set) var snapshot: ViewSnapshot?

    /// The origins of the parts of each run.
    package private(set) var origins: [[PieceOrigin]] = []

    /// The pieces by their names, in the last stored checkpoint and in the unfinished one.
    private var stored: [String: ViewPiece] = [:]
    private var frozen: [String: ViewPiece]?
    private var abortCount: Int = 0
    private var restoring: (layout: ViewLayout, current: ViewSnapshot?, space: RunSpace, parts: [String: RunDecoder])?

    package init() {}

    /// Starts a restore, which decodes only the parts that the input's `current` snapshot no longer has.
    package init(restoring origins: [[PieceOrigin]], _ layout: ViewLayout, current: ViewSnapshot?, in space: RunSpace) {
        self.origins = origins
        self.restoring = (layout, current?.layout == layout ? current : nil, space, [:])
    }

    /// Replaces the snapshot, whose pieces must all be among the given ones.
    package mutating func refer(to snapshot: ViewSnapshot, pieces: [String: PieceOrigin]) {
        let ids: [ObjectIdentifier: String] = Dictionary(snapshot.pieces.map { (ObjectIdentifier($1), $0) }) { $1 }
        self.snapshot = snapshot
        self.origins = snapshot.runs.map { run in
            run.parts.map { part in
                guard let origin = ids[ObjectIdentifier(part)].flatMap({ pieces[$0] }) else {
                    preconditionFailure("each part of a loaded snapshot is a piece of its checkpoint")
                }
                return origin
            }
        }
    }

    /// Returns the pieces, of which the new ones follow the given number of others in their blob.
    package mutating func freeze(_ checkpoint: Int64, after offset: Int) -> [ViewPiece] {
        // A linked blob may be damaged, and the rows in memory are then the only intact copy.
        let rewrites: Bool = PieceChain.rewrites(afterAborts: self.abortCount)
        var (pieces, frozen) = ([ViewPiece](), [String: ViewPiece]())
        for (origin, part) in zip(self.origins.joined(), self.snapshot?.runs.flatMap(\.parts) ?? []) {
            let name: String = Self.prefix + origin.id
            guard frozen[name] == nil else { continue }
            let kept: ViewPiece? = rewrites ? nil : self.stored[name]
            let index: Int = offset + pieces.count
            var piece = kept ?? ViewPiece(name: name, checkpoint: checkpoint, index: index, rowCount: part.rows.count)
            piece.origin = rewrites ? nil : origin
            frozen[name] = piece
            if kept == nil { piece.content = (part, .divided) }
            pieces.append(piece)
        }
        self.frozen = frozen
        return pieces
    }

    package mutating func settle(isStored: Bool) {
        guard let frozen = self.frozen.take() else { return }
        if isStored { self.stored = frozen }
        self.abortCount = isStored ? 0 : self.abortCount + 1
    }

    package mutating func restore(_ chunk: [UInt8], piece: String) throws(QueryError) {
        let id = String(piece.dropFirst(Self.prefix.count))
        guard var restoring = self.restoring.take() else { return }
        defer { self.restoring = restoring }
        guard restoring.current?.pieces[id] == nil else { return }
        var decoder = restoring.parts.removeValue(forKey: id) ?? RunDecoder(restoring.layout, in: restoring.space)
        try decoder.append(chunk)
        restoring.parts[id] = decoder
    }

    /// Completes a restore, after which checkpoints may refer to the given pieces.
    package mutating func finishRestoring(keeping pieces: [ViewPiece]) throws(QueryError) {
        guard let (layout, current, space, parts) = self.restoring.take() else { return }
        var (runs, decoded) = (StoredRuns(), [String: ViewRun]())
        for (index, run) in self.origins.enumerated() {
            for origin in run { runs.append(name: "run-\(index)", id: origin.id) }
        }
        for (id, var decoder) in parts { decoded[id] = try decoder.finish() }
        self.snapshot = try runs.snapshot(layout, decoded: decoded, after: current, in: space)
        self.stored = Dictionary(pieces.map { ($0.name, $0) }) { $1 }
    }
}
