internal import ConnectorKit
internal import CoreTypes

/// The splits that a batch job reads, as listed by its source.
struct ListedSplits {
    private let splits: [SplitID: Split]

    /// The total size on disk in bytes.
    let totalBytes: Int64

    init(_ splits: [Split] = []) {
        self.splits = Dictionary(uniqueKeysWithValues: splits.map { ($0.id, $0) })
        self.totalBytes = splits.reduce(0) { $0 + $1.weightBytes }
    }

    subscript(id: SplitID) -> Split? { self.splits[id] }

    var inOrder: [Split] { self.splits.values.sorted { $0.id.rawValue < $1.id.rawValue } }

    /// The resources that the splits are read from, without duplicates.
    var resources: [String] {
        self.inOrder.reduce(into: []) { if $0.last != $1.resource { $0.append($1.resource) } }
    }
}
