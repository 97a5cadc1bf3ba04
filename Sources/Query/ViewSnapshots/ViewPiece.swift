/// The description of a snapshot, which is stored as the name of its first piece so that a manifest includes it.
package struct ViewSummary: Hashable, Sendable {
    private static let prefix = "view-1"
    private static let lengthLimit = 64 << 10

    package let rowCount: Int64
    package let byteCount: Int64
    package let key: [Int]

    package init(_ snapshot: ViewSnapshot) {
        (self.rowCount, self.byteCount, self.key) = (snapshot.rowCount, snapshot.byteCount, snapshot.layout.key)
    }

    package init?(name: String) {
        guard name.hasPrefix(Self.prefix + ","), name.utf8.count <= Self.lengthLimit else { return nil }
        let numbers = name.split(separator: ",", omittingEmptySubsequences: false).dropFirst().map { Int($0) ?? -1 }
        guard numbers.count >= 2, numbers.allSatisfy({ $0 >= 0 }) else { return nil }
        (self.rowCount, self.byteCount, self.key) = (Int64(numbers[0]), Int64(numbers[1]), Array(numbers[2...]))
    }

    package var name: String {
        "\(Self.prefix),\(self.rowCount),\(self.byteCount)" + self.key.map { ",\($0)" }.joined()
    }
}

/// A piece of a view's checkpoint, which is its summary or one of its runs.
package struct ViewPiece: Sendable {
    package let name: String

    /// The checkpoint whose blob contains the piece, and the position in that blob.
    package let checkpoint: Int64
    package let index: Int
    var run: ViewRun?

    package var rowCount: Int { self.run?.rows.count ?? 0 }

    package func encode<Failure>(_ write: ([UInt8]) throws(Failure) -> Void) throws(Failure) {
        // Every piece needs at least one chunk.
        guard let run = self.run else { return try write([0]) }
        try run.encode(write)
    }
}
