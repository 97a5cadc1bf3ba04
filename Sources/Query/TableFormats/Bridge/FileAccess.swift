package import ConnectorKit
@testable internal import FilesConnector

/// A source of files whose stored bytes can be read in any order, as binary formats require.
package protocol FileSource: Source {
    /// Opens the resource of a split, without decompressing or decoding it.
    func openFile(_ resource: String) throws(ConnectorError) -> any RandomAccessFile
}

/// A file that any thread can read at any offset.
package protocol RandomAccessFile: Sendable {
    var byteCount: Int64 { get }

    /// Fills the buffer, and throws if the file is too short or has changed since it was opened.
    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError)
}

/// A source that may refer to a pipe, which can be copied so that it can be read several times.
package protocol SpoolingSource: Source {
    /// Reads the pipe to its end and returns a ``FileSource`` of the copy, or returns this source if it is no pipe.
    func spooled() throws(ConnectorError) -> any Source
}

/// A sink for a path, whose files can be named after their format.
package protocol FileSink: Sink {
    /// A sink that writes exactly one part as a file at this sink's path.
    var singleFile: any Sink { get }

    /// Returns a sink for the same directory whose parts have an extension, such as `.parquet`.
    func namingParts(suffix: String) -> any Sink
}

extension StoredFile: RandomAccessFile {}
extension PathSink: FileSink {}
extension StandardInputSource: SpoolingSource {}

extension FilesSource: FileSource, SpoolingSource {
    package func openFile(_ resource: String) throws(ConnectorError) -> any RandomAccessFile {
        try StoredFile(resource)
    }
}

extension SpooledSource: FileSource {
    package func openFile(_ resource: String) throws(ConnectorError) -> any RandomAccessFile { self.spool }
}

extension Spool: RandomAccessFile {}
