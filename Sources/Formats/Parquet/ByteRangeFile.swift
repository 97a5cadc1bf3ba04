package import Columns
package import ConnectorKit
internal import TableKit

/// An open file that can be read at any offset.
///
/// One thread uses a file at a time. The file is closed when its last reference is released.
package protocol ByteRangeFile: AnyObject {
    /// The name of the file in messages, which must not contain credentials or other secrets.
    var name: String { get }

    /// The size in bytes when the file was opened.
    var size: Int64 { get }

    /// The same file if it is in an object store.
    var remote: (any RemoteFile)? { get }

    /// Fills all of `buffer` with the bytes at `offset`, or throws an error if the file ends before that.
    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(QueryError)
}

/// A function that opens the file at a path.
package typealias ByteRangeOpener = @Sendable (String) throws(QueryError) -> any ByteRangeFile

/// The identity of a table's file at the time it was listed, used to detect later changes.
package struct ParquetFileVersion: Hashable, Sendable {
    package let path: String

    /// The size in bytes, or nil if it is not to be verified.
    package let size: Int64?

    /// The CRC-32 of the footer, or nil if it is not to be verified.
    package let footerChecksum: UInt32?

    package init(path: String, size: Int64? = nil, footerChecksum: UInt32? = nil) {
        self.path = path
        self.size = size
        self.footerChecksum = footerChecksum
    }
}

extension ByteRangeFile {
    package var remote: (any RemoteFile)? { nil }

    /// Reads `count` bytes into the start of a buffer.
    func read(at offset: Int, count: Int, into buffer: Buffer) throws(QueryError) {
        precondition(count <= buffer.byteCount, "the buffer must contain the requested range")
        guard count > 0 else { return }
        unsafe try self.read(at: Int64(offset), into: UnsafeMutableRawBufferPointer(start: buffer.base, count: count))
    }
}

/// An adapter that exposes a connector's file to the Parquet reader.
package final class ConnectorFile: ByteRangeFile {
    package let name: String
    package let remote: (any RemoteFile)?
    private let file: any RandomAccessFile

    package init(name: String, file: any RandomAccessFile) {
        self.name = name
        self.file = file
        self.remote = file.remote
    }

    package var size: Int64 { self.file.byteCount }

    package func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(QueryError) {
        do { unsafe try self.file.read(at: offset, into: buffer) } catch { throw QueryError(error) }
    }
}
