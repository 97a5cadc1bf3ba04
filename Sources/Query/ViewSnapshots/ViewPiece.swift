package import Pieces

/// A format of a view's checkpoints, whose raw value starts the name of the summary.
package enum ViewFormat: String, CaseIterable, Sendable {
    /// Each run is one piece and each page is one chunk, which every release can read.
    case whole = "view-1"

    /// A run can have several pieces, a page can have several chunks, and there can be a draft.
    case divided = "view-2"
}

/// The description of a snapshot, which is stored as the name of its first piece so that a manifest includes it.
package struct ViewSummary: Hashable, Sendable {
    private static let lengthLimit = 64 << 10

    package let rowCount: Int64
    package let byteCount: Int64
    package let key: [Int]

    package init(_ snapshot: ViewSnapshot) {
        (self.rowCount, self.byteCount, self.key) = (snapshot.rowCount, snapshot.byteCount, snapshot.layout.key)
    }

    package init?(name: String) {
        guard ViewFormat.allCases.contains(where: { name.hasPrefix($0.rawValue + ",") }),
            name.utf8.count <= Self.lengthLimit
        else { return nil }
        let numbers = name.split(separator: ",", omittingEmptySubsequences: false).dropFirst().map { Int($0) ?? -1 }
        guard numbers.count >= 2, numbers.allSatisfy({ $0 >= 0 }) else { return nil }
        (self.rowCount, self.byteCount, self.key) = (Int64(numbers[0]), Int64(numbers[1]), Array(numbers[2...]))
    }

    func name(in format: ViewFormat) -> String {
        "\(format.rawValue),\(self.rowCount),\(self.byteCount)" + self.key.map { ",\($0)" }.joined()
    }
}

/// A piece of a view's checkpoint, which is its summary, or a part of a run or of the draft.
package struct ViewPiece: Sendable {
    /// The start of the draft's name, which its position follows.
    static let draftPrefix = "draft-"

    /// The name, which all pieces of a run share.
    package internal(set) var name: String

    /// The checkpoint whose blob contains the piece, and the position in that blob.
    package let checkpoint: Int64
    package let index: Int
    package let rowCount: Int

    /// The piece of another view that has these rows, if the piece belongs to a reader of that view.
    package internal(set) var origin: PieceOrigin?

    /// The rows, if they have to be written.
    var content: (run: ViewRun, format: ViewFormat)?

    package init(name: String, checkpoint: Int64, index: Int, rowCount: Int) {
        (self.name, self.checkpoint, self.index, self.rowCount) = (name, checkpoint, index, rowCount)
    }

    package func encode<Failure>(_ write: ([UInt8]) throws(Failure) -> Void) throws(Failure) {
        // Every piece needs at least one chunk.
        guard let (run, format) = self.content else { return try write([0]) }
        try run.encode(as: format, write)
    }
}
