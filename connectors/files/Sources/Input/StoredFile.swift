package import ConnectorKit

/// An open file that supports random access to its raw bytes.
final class StoredFile: RandomAccessFile {
    private let file: OpenFile
    private let status: FileStatus

    init(_ path: String) throws(ConnectorError) {
        let file = try SplitOpening.open(path)
        do { self.status = try file.status() } catch { throw error.error("read '\(path)'") }
        self.file = file
    }

    var byteCount: Int64 { self.status.size }

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError) {
        try unsafe self.file.fill(buffer, at: offset)
        // A replaced or relinked file keeps its contents, so only a write is an error.
        guard let current = try? self.file.status(), current.size == self.status.size,
            current.modifiedNanoseconds == self.status.modifiedNanoseconds
        else { throw ConnectorError.changed(self.file.path, "was modified") }
    }
}

extension FilesSource: FileSource {
    package func openFile(_ resource: String) throws(ConnectorError) -> any RandomAccessFile {
        if let object = try self.remote?.open(resource) { return object }
        if let file = try self.nodes?.cluster.open(resource) { return file }
        return try StoredFile(self.path(of: resource))
    }
}

extension OpenFile {
    /// Fills the buffer with the bytes at an offset, and throws if the file ends first.
    func fill(_ buffer: UnsafeMutableRawBufferPointer, at offset: Int64) throws(ConnectorError) {
        var filled = 0
        while filled < buffer.count {
            let (position, count): (Int64, Int)
            position = offset + Int64(filled)
            do {
                count = try unsafe self.read(
                    at: position,
                    into: UnsafeMutableRawBufferPointer(rebasing: buffer[filled...])
                )
            } catch {
                throw error.error("read '\(self.path)' at byte \(position)")
            }
            guard count > 0 else { throw ConnectorError.changed(self.path, "shrank to \(position) bytes") }
            filled += count
        }
    }
}
