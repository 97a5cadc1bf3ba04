package import ConnectorKit

/// A file that supports random access to its raw bytes.
///
/// The file is opened for each read, so that a table of many files needs no descriptors between reads.
struct StoredFile: RandomAccessFile {
    private let path: String
    private let status: FileStatus

    init(_ path: String) throws(ConnectorError) {
        let file = try SplitOpening.open(path)
        do { self.status = try file.status() } catch { throw error.error("read '\(path)'") }
        self.path = path
    }

    var byteCount: Int64 { self.status.size }

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError) {
        let file = try SplitOpening.open(self.path)
        try unsafe file.fill(buffer, at: offset)
        guard (try? file.status()) == self.status else { throw ConnectorError.changed(self.path, "was modified") }
    }
}

extension FilesSource: FileSource {
    package func openFile(_ resource: String) throws(ConnectorError) -> any RandomAccessFile {
        try StoredFile(resource)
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
