/// A file source that supports random access to the raw bytes, as binary formats require.
package protocol FileSource: CapableSource {
    /// Opens the file that a split belongs to, without decompressing or decoding it.
    func openFile(_ resource: String) throws(ConnectorError) -> any RandomAccessFile
}

extension FileSource {
    package var sourceCapabilities: SourceCapabilities { SourceCapabilities { $0.files = self } }
}

/// A file that any thread can read at any offset.
///
/// It may hold a file descriptor until it is released.
package protocol RandomAccessFile: Sendable {
    var byteCount: Int64 { get }

    /// The same file if it is in an object store, and otherwise nil.
    var remote: (any RemoteFile)? { get }

    /// Fills the buffer with the bytes at the given offset.
    ///
    /// Throws if the file is too short or has changed since it was opened.
    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError)
}

extension RandomAccessFile {
    package var remote: (any RemoteFile)? { nil }
}

/// A sink that writes files under a path, and can give them a format-specific extension.
package protocol FileSink: Sink, CapableSink {
    /// A variant of this sink that writes exactly one output part, as a single file at the sink's path.
    var singleFile: any Sink { get }

    /// Returns a sink for the same directory that adds the given extension, such as `.parquet`, to its part files.
    func namingParts(suffix: String) -> any Sink

    /// Returns a sink like ``namingParts(suffix:)`` whose writers accept ``FolderFrame``s and divide each part among
    /// folders such as `day=2024-03-05`.
    ///
    /// A result without rows has no files, so the sink may store `columns` in `_SUCCESS`. It needs no escapes in JSON.
    func partitioned(suffix: String, columns: String) -> any Sink
}

extension FileSink {
    package var sinkCapabilities: SinkCapabilities { SinkCapabilities { $0.variants.files = self } }
}

/// The framing of an output part that is partitioned into several folders, with one file in each.
///
/// The part is still one sequence of bytes, so a worker can relay it to the job's manager. A frame is a header of 8
/// bytes, followed by either the folder path of the next file or a chunk of the current file.
package enum FolderFrame {
    package static let headerBytes = 8

    /// The maximum number of nested folders.
    package static let depthLimit = 16

    /// The maximum length of a folder's name, which leaves space for a prefix within the limit of 255 bytes.
    package static let nameBytesLimit = 250

    package static func header(byteCount: Int, isFolder: Bool) -> [UInt8] {
        (0..<Self.headerBytes).map { UInt8(truncatingIfNeeded: (byteCount << 1 | (isFolder ? 1 : 0)) >> (8 * $0)) }
    }

    package static func parse(header: some BidirectionalCollection<UInt8>) -> (byteCount: Int, isFolder: Bool) {
        let word = header.reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        return (Int(word >> 1), word & 1 == 1)
    }
}

/// A binary format for a stream's output files, in which a finished file cannot be appended to.
package protocol PartEncoding: Sendable {
    /// The extension of the files, such as `.parquet`.
    var suffix: String { get }

    /// Returns a writer that encodes records into a single file.
    func makeWriter(to file: any SinkWriter) throws(ConnectorError) -> any SinkWriter

    /// Merges the rows of finished files, in order, into `file`, which the caller must then finish.
    func merge(_ paths: [String], of source: any FileSource, to file: any SinkWriter) throws(ConnectorError)
}
