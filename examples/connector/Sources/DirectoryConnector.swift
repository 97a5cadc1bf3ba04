import ConnectorKit
import CoreTypes
import Foundation

/// A connector that lists the files of a directory, one object per file: `(directory "/var/log" :format 'json)`.
struct DirectoryConnector: ConnectorFactory {
    let declarations = [
        ConnectorDeclaration(
            "directory",
            as: [.batchSource],
            arguments: ArgumentsDeclaration("a path", count: 1...1),
            options: OptionDeclaration.readFormat(["json", "text"])
        )
    ]

    func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> (any Source)? {
        guard try self.accepts(call, as: .batchSource), let path = call.texts.first else { return nil }
        return DirectorySource(path: path)
    }

    func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any Sink)? { nil }
}

/// A source with a single split, because listing a directory is fast.
struct DirectorySource: Source {
    let path: String

    var summary: String { "the files of \(self.path)" }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        [Split(id: SplitID(rawValue: 0), resource: self.path, start: 0, end: nil, weightBytes: 1)]
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        guard let names = FileManager.default.enumerator(atPath: split.resource) else {
            throw ConnectorError(.user, retry: .never, "cannot list \(split.resource): specify a directory that exists")
        }
        return DirectoryReader(names)
    }
}

final class DirectoryReader: SourceReader {
    private struct File: Encodable {
        let path: String
        let bytes: UInt64
    }

    private let names: FileManager.DirectoryEnumerator
    private var position: Int64 = 0

    init(_ names: FileManager.DirectoryEnumerator) { self.names = names }

    /// Fills the block with whole lines.
    func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
        var lines: [UInt8] = []
        while lines.count < block.capacity / 2, let name = self.names.nextObject() as? String {
            let attributes = self.names.fileAttributes
            guard attributes?[.type] as? FileAttributeType == .typeRegular else { continue }
            let file = File(path: name, bytes: attributes?[.size] as? UInt64 ?? 0)
            // A string and a number can always be encoded as JSON.
            guard let line = try? JSONEncoder().encode(file) else { continue }
            lines += line + [UInt8(ascii: "\n")]
        }
        block.fill(with: lines)
        block.position = self.position
        self.position += Int64(lines.count)
        return lines.isEmpty ? .end : .block
    }

    func close() {}
}
