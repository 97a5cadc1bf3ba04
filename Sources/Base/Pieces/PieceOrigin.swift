/// The place of a piece in the checkpoints of another job, to which a checkpoint can refer instead of copying it.
package struct PieceOrigin: Hashable, Sendable {
    /// The other stream's directory within the state of a node, in the form `JOB/STREAM`.
    package let directory: String

    /// The name of the blob, which is the hash of its content, and the position of the piece in it.
    package let file: String
    package let index: Int

    /// The sizes of the blob before and after compression.
    package let byteCount: Int64
    package let storedByteCount: Int64

    /// Returns nil if the names would lead outside the state of a node.
    package init?(directory: String, file: String, index: Int, byteCount: Int64, storedByteCount: Int64) {
        let names: [Substring] = "\(directory)/\(file)".split(separator: "/", omittingEmptySubsequences: false)
        guard names.count == 3, !file.contains("/"), !names.contains(where: { $0.isEmpty || $0 == "." || $0 == ".." }),
            index >= 0, byteCount >= 0, storedByteCount >= 0
        else { return nil }
        (self.directory, self.file, self.index) = (directory, file, index)
        (self.byteCount, self.storedByteCount) = (byteCount, storedByteCount)
    }

    /// The identity of the piece's content.
    package var id: String { "\(self.file)/\(self.index)" }
}
