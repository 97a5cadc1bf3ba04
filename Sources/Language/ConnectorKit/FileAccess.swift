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

/// A source that decodes a binary format itself, and delivers each record as a JSON object on its own line.
package protocol DecodingSource: Source {
    /// Returns a source that decodes only the given fields, and fails if no file has one of the required ones.
    func reading(_ fields: [String], required: [String]) -> any Source

    /// Returns the record at a position of this source's blocks, and the number of its row, starting at 1.
    func record(at position: Int64, in resource: String) throws(ConnectorError) -> (row: Int64, text: [UInt8])?
}
