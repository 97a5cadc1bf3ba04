internal import ConnectorKit
internal import CoreTypes

/// The splits that a batch job reads, as listed by its source.
struct ListedSplits {
    private let splits: [SplitID: Split]

    /// The total size on disk in bytes.
    let totalBytes: Int64

    /// The resources that the splits are read from, without consecutive duplicates.
    let resources: [String]

    /// Creates the list.
    ///
    /// `placeholders` are assigned like splits, but contain no input.
    init(_ splits: [Split] = [], placeholders: [Split] = []) {
        self.splits = Dictionary(uniqueKeysWithValues: (splits + placeholders).map { ($0.id, $0) })
        self.resources = splits.sorted { $0.id.rawValue < $1.id.rawValue }.reduce(into: []) { resources, split in
            if resources.last != split.resource { resources.append(split.resource) }
        }
        self.totalBytes = splits.reduce(0) { $0 + $1.weightBytes }
    }

    subscript(id: SplitID) -> Split? { self.splits[id] }

    var inOrder: [Split] { self.splits.values.sorted { $0.id.rawValue < $1.id.rawValue } }
}
