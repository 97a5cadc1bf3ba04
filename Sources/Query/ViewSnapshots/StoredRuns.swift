package import Columns

/// The identities of the pieces of a checkpoint's runs and draft, from which a reader assembles a snapshot.
package struct StoredRuns: Sendable {
    /// The number of pieces above which a manifest is considered damaged.
    package static let pieceLimit = 32 * ViewSnapshot.runLimit

    private var runs: [(name: String, ids: [String])] = []
    private var draft: (position: Int, ids: [String]) = (0, [])

    package init() {}

    /// Adds the next piece after the summary.
    package mutating func append(name: String, id: String) {
        if name.hasPrefix(ViewPiece.draftPrefix) {
            self.draft.position = Int(name.dropFirst(ViewPiece.draftPrefix.count)) ?? -1
            self.draft.ids.append(id)
        } else if self.runs.last?.name == name {
            self.runs[self.runs.count - 1].ids.append(id)
        } else {
            self.runs.append((name, [id]))
        }
    }

    /// Returns the pieces that must be decoded.
    package func missingIDs(after previous: ViewSnapshot?) -> Set<String> {
        Set((self.runs.flatMap(\.ids) + self.draftIDs(after: previous)).filter { previous?.pieces[$0] == nil })
    }

    /// A first load omits the draft, because a query is waiting, and the reader may never load the view again.
    private func draftIDs(after previous: ViewSnapshot?) -> [String] { previous == nil ? [] : self.draft.ids }

    /// Returns the snapshot that consists of the decoded pieces, and of those that `previous` has.
    package func snapshot(
        _ layout: ViewLayout,
        decoded: [String: ViewRun],
        after previous: ViewSnapshot?,
        in space: RunSpace
    ) throws(QueryError) -> ViewSnapshot {
        var pieces: [String: ViewRun] = [:]
        func part(_ id: String) throws(QueryError) -> ViewRun {
            guard let part = previous?.pieces[id] ?? decoded[id] else { throw .damagedView("a run is missing") }
            pieces[id] = part
            return part
        }
        let runs = try self.runs.map { run throws(QueryError) -> ViewRun in
            let parts = try run.ids.map(part)
            if let known = previous?.runs.first(where: { $0.parts.elementsEqual(parts) { $0 === $1 } }) { return known }
            return try ViewRun.joining(parts, layout)
        }
        guard (0...runs.count).contains(self.draft.position) else { throw .damagedView("a run is missing") }
        let draft = RunDraft(position: self.draft.position, parts: try self.draftIDs(after: previous).map(part))
        return try ViewSnapshot(layout, runs: runs, draft: draft, pieces: pieces, in: space, after: previous)
    }
}
