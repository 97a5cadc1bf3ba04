internal import CoreTypes
internal import SimulationSwitch
internal import WireFormat

/// The name of the pieces that hold one large table of firing counts, such as `early/86400000`.
package struct PanePiece {
    enum Kind: String, CaseIterable {
        case early, gathered, late
    }

    let kind: Kind
    let end: Int64

    var name: String { "\(self.kind.rawValue)/\(self.end)" }

    static func named(_ name: String) -> PanePiece? {
        let parts = name.split(separator: "/")
        guard parts.count == 2, let kind = Kind(rawValue: String(parts[0])) else { return nil }
        return Int64(parts[1]).map { PanePiece(kind: kind, end: $0) }
    }

    private static let isDisabled = ProcessWord()

    /// Makes new stages write all firing counts to their first piece, which the previous release reads.
    package static func disable() { self.isDisabled.store(1) }

    static var isEnabled: Bool { self.isDisabled.load() == 0 }
}

/// The incremental checkpoints of firing counts.
extension WindowStage {
    private func panes(_ kind: PanePiece.Kind) -> [Int64: PaneCounts] {
        switch kind {
        case .early: self.early.windows
        case .gathered: self.gathered.windows
        case .late: self.sliced.latePanes
        }
    }

    private func hasPieces(_ counts: PaneCounts) -> Bool { self.writesPanePieces && counts.isLarge }

    /// Appends the tables that have no pieces of their own.
    func appendPanes(_ kind: PanePiece.Kind, to buffer: inout ByteBuffer) {
        let windows = self.panes(kind).filter { !self.hasPieces($0.value) }
        buffer.append(littleEndian: UInt32(windows.count))
        for (end, counts) in windows.sorted(by: { $0.key < $1.key }) {
            buffer.append(littleEndian: end)
            counts.appendRows(to: &buffer)
        }
    }

    /// Returns the pieces of the large tables, and advances `index` to that of the last new piece.
    func freezePanes(_ checkpoint: Int64, index: inout Int) throws(EngineError) -> [StatePiece] {
        var pieces: [StatePiece] = []
        for kind in PanePiece.Kind.allCases {
            for (end, counts) in self.panes(kind).sorted(by: { $0.key < $1.key }) where self.hasPieces(counts) {
                var store = counts
                let name = PanePiece(kind: kind, end: end).name
                do { pieces += try counts.pieces.freeze(&store, checkpoint, firstIndex: index + 1, name: name) } catch {
                    throw .spill(error)
                }
                if pieces.last?.isNew == true { index += 1 }
            }
        }
        return pieces
    }

    func settlePanes(_ checkpoint: Int64, isStored: Bool) {
        for kind in PanePiece.Kind.allCases {
            for counts in self.panes(kind).values { counts.pieces.settle(checkpoint, isStored: isStored) }
        }
    }

    func noteStored(_ id: PieceID, of piece: PanePiece, keyCount: Int) throws(EngineError) {
        guard let counts = self.panes(piece.kind)[piece.end], self.hasPieces(counts) else { return }
        var store = counts
        do { try counts.pieces.noteStored(id, keyCount: keyCount, in: &store) } catch { throw .spill(error) }
    }

    /// Returns the table into which counts are restored.
    mutating func restoredPanes(_ kind: PanePiece.Kind, end: Int64) -> PaneCounts {
        switch kind {
        case .early: self.early.restore(end)
        case .gathered: self.gathered.restore(end)
        case .late: self.sliced.lateCounts(of: end)
        }
    }

    mutating func readPanes(_ chunk: Bytes, of piece: PanePiece) throws {
        var reader = StateReader(chunk)
        guard try reader.number(UInt32.self) == PaneCounts.magic, try reader.number(UInt32.self) == PaneCounts.version
        else {
            throw EngineError.corrupt(
                "a checkpoint chunk does not contain firing counts, or was written by another version of Weir"
            )
        }
        guard self.sliced.isWindowEnd(piece.end) else { throw ValueDecodingError.impossible(offset: reader.offset) }
        let firedEnd = self.sliced.restoredEnd
        var counts: PaneCounts?
        while reader.remainingCount > 0 {
            let row = try SnapshotRow(&reader)
            guard self.owns(row.key.hash) else { continue }
            if counts == nil { counts = self.restoredPanes(piece.kind, end: piece.end) }
            try counts?.restore(row)
            self.sliced.noteRestored(SlicedWindows.group(row.key.hash), firedEnd: firedEnd)
        }
        counts?.pieces.restoredBytes += chunk.count
    }
}
