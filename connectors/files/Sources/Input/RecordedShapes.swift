internal import ConnectorKit
private import Locks

/// The shapes that jobs have recorded for the text results which a source reads.
///
/// Isolation: any thread.
final class RecordedShapes: Sendable {
    /// The number of bytes to read from `_SUCCESS`, in which the shape precedes the names of the parts.
    private static let headBytes = 2_048
    private static let otherFormats = ["parquet", "avro", "csv", "tsv", "json"]

    /// The last directory, which suffices because its files are adjacent.
    private let last = Mutex<(directory: String, shape: TextShape)?>(nil)

    /// Returns the shape of a file's result, whose `_SUCCESS` is opened with `open`.
    func shape(of resource: String, open: (String) throws -> (any RandomAccessFile)?) -> TextShape {
        let path = PathParts(resource)
        guard path.name.hasPrefix(OutputDirectory.partPrefix),
            !path.name.split(separator: ".").contains(where: { Self.otherFormats.contains(String($0)) })
        else { return [] }
        if let known = self.last.withLock({ $0 }), known.directory == path.directory { return known.shape }
        let shape = (try? open(path.directory + OutputDirectory.successName).map(Self.read)) ?? []
        self.last.withLock { $0 = (path.directory, shape) }
        return shape
    }

    /// Forgets the last directory, because a followed one may have received another result.
    func reset() { self.last.withLock { $0 = nil } }

    private static func read(_ file: any RandomAccessFile) throws(ConnectorError) -> TextShape {
        let head = try file.bytes(at: 0, count: Int(min(file.byteCount, Int64(Self.headBytes))))
        let words = String(decoding: head, as: UTF8.self).split(separator: "\"")
        guard let name = words.firstIndex(of: "text"), name + 2 < words.count else { return [] }
        return TextShape(text: String(words[name + 2]))
    }
}

extension TextShape {
    /// The member of `_SUCCESS` with its comma, or nothing if the shape is unknown.
    var member: String { self.isEmpty ? "" : #""text":"\#(self.text)","# }
}
