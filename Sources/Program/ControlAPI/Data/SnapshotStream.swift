import DataCore
import Engine
import EventLoops

/// The text of a whole snapshot: the lines of the store, those of the external spaces, and the end marker.
struct SnapshotStream: Sendable {
    private var lines: SnapshotLines
    private let external: ExternalSpaces

    /// The external spaces that have unread pages, of which the first continues after ``key``.
    private var unread: ArraySlice<ExternalSpaces.Space>
    private var key: [UInt8]?
    private var page: (space: ExternalSpaces.Space, rows: ArraySlice<EventualRow>)?
    private var rowCount = 0
    private var isComplete = false

    /// The number of spaces that have data; it is final only after the last chunk.
    private(set) var spaceCount: Int

    /// Prepares a snapshot of the given spaces, or of all program data if they are nil.
    init(
        of store: DataStore,
        and external: ExternalSpaces,
        spaces: Set<String>? = nil,
        omitting omitted: String? = nil
    ) async throws {
        let others = try await external.all().filter { spaces?.contains($0.name) ?? true }
        self.lines = SnapshotLines(of: store, spaces: spaces, omitting: omitted, listing: others.map(\.name))
        (self.external, self.unread) = (external, others[...])
        self.spaceCount = self.lines.spaces.count
    }

    var isEmpty: Bool { self.lines.spaces.isEmpty && self.unread.isEmpty }

    /// Returns the next chunk of about 1 MiB, or nil after the last one.
    mutating func next() async throws -> String? {
        let (part, rest) = try await BlockingThreads.shared.runIfActive { [lines = self.lines] in
            var rest = lines
            let part = rest.next()
            return (part, rest)
        }
        self.lines = rest
        if let part { return part }
        var text = ""
        while text.utf8.count < SnapshotLines.partBytes, !self.isComplete {
            if let space = self.page?.space, let row = self.page?.rows.popFirst() {
                text += SnapshotLines.line(of: ExternalSpaces.Entry(space: space, row: row))
                self.rowCount += 1
            } else if let space = self.unread.first {
                let (rows, next) = try await self.external.page(of: space, after: self.key)
                if self.key == nil, !rows.isEmpty { self.spaceCount += 1 }
                (self.page, self.key) = ((space, rows[...]), next)
                if next == nil { self.unread.removeFirst() }
            } else {
                text += "{\"end\":\(self.lines.count + self.rowCount)}\n"
                self.isComplete = true
            }
        }
        return text.isEmpty ? nil : text
    }
}
