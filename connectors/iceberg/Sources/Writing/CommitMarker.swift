internal import Columns

/// A table property that is set together with a snapshot, and shows whether that commit has taken effect.
///
/// Snapshots expire, so their summaries cannot serve this purpose.
struct CommitMarker {
    static let streamPrefix = "weir.stream."
    private static let batchPrefix = "weir.batch."

    /// The number of batch markers that a table keeps, beyond which a commit removes the oldest.
    static let batchLimit = 100

    let key: String

    /// The value of a stream's marker before and after the commit, or nil for a batch.
    private var change: (old: String?, new: String)?

    /// The other properties that the commit sets.
    private var properties: [String: String] = [:]

    init(batch id: String) { self.key = Self.batchPrefix + id }

    /// Creates the marker of a checkpoint, whose digest distinguishes it from another run's with the same number.
    init(stream key: String, from old: String?, checkpoint: Int64, digest: UInt64) {
        self.key = key
        self.change = (old, "\(checkpoint):\(String(digest, radix: 16))")
    }

    func adding(_ properties: [String: String]) -> CommitMarker {
        var marker: CommitMarker = self
        marker.properties = properties
        return marker
    }

    var value: String? { self.change?.new }

    static func checkpoint(in value: String?) throws(QueryError) -> Int64? {
        guard let value else { return nil }
        guard let number = Int64(value.prefix { $0 != ":" }), (0..<1 << 60).contains(number) else {
            throw .damaged("the marker '\(value.prefix(60))' is invalid")
        }
        return number
    }

    /// Returns the change to the table's properties, or nil if the commit has already taken effect.
    func update(of properties: [String: String]) throws(QueryError) -> TableUpdate? {
        let current = properties[self.key]
        if let change = self.change {
            guard current != change.new else { return nil }
            guard current == change.old else { throw .markerChanged(self.key) }
            return TableUpdate(properties: self.properties.merging([self.key: change.new]) { $1 }, removals: [])
        }
        guard current == nil else { return nil }
        let others = properties.filter { $0.key.hasPrefix(Self.batchPrefix) }.map { (Int($0.value) ?? 0, $0.key) }
            .sorted(by: <)
        let number = (others.last?.0 ?? 0) &+ 1
        return TableUpdate(
            properties: self.properties.merging([self.key: String(number)]) { $1 },
            removals: others.dropLast(Self.batchLimit - 1).map(\.1)
        )
    }
}

extension QueryError {
    static let tableReplaced = QueryError(
        "table-replaced",
        "it has been dropped and created again",
        help: "start the job without its checkpoint",
        cause: .permanent
    )

    static func markerChanged(_ key: String) -> QueryError {
        let message =
            "its property \(key) has changed, so another run of this stream is writing to it or the catalog has lost a commit"
        return QueryError("fenced", message, cause: .permanent)
    }
}
