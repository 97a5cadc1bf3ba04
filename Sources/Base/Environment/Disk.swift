/// The file system operations that the storage layer needs.
///
/// Paths are absolute or relative to the working directory. Every method may block, so do not call one on a thread that
/// other threads are waiting for.
package protocol Disk: Sendable {
    /// Durably creates a directory and its parents.
    ///
    /// It is not an error if the directory exists.
    func createDirectory(_ path: String) throws(EnvironmentError)

    /// Creates a file for appending and reading.
    ///
    /// The file must not exist yet.
    func createFile(_ path: String) throws(EnvironmentError) -> any DiskFile

    /// Creates an unnamed file on the disk that contains `directory`.
    ///
    /// The file is deleted when its last descriptor is closed, however the process ends.
    func createUnnamedFile(in directory: String) throws(EnvironmentError) -> any DiskFile

    /// Opens a file for reading.
    func openFile(_ path: String) throws(EnvironmentError) -> any DiskFile

    /// Renames a file, replacing any existing file at the new path.
    func rename(_ path: String, to newPath: String) throws(EnvironmentError)

    /// Gives a file a further name, which must not exist yet.
    func link(_ path: String, to newPath: String) throws(EnvironmentError)

    /// Removes a file or an empty directory.
    ///
    /// - Throws: `.notFound` if the path does not exist.
    func remove(_ path: String) throws(EnvironmentError)

    /// Returns the sorted names in a directory, without `.` and `..`.
    func list(_ directory: String) throws(EnvironmentError) -> [String]

    /// Makes the creation, renaming and removal of a directory's entries durable.
    func synchronizeDirectory(_ path: String) throws(EnvironmentError)
}

extension Disk {
    package func link(_ path: String, to newPath: String) throws(EnvironmentError) {
        throw EnvironmentError("link '\(path)' to '\(newPath)'", reason: .notPermitted, detail: "the disk has no links")
    }
}

/// An open file, which is closed when its last reference is released.
///
/// One thread may append while several threads read the existing contents.
package protocol DiskFile: AnyObject, Sendable {
    /// The file's path as shown in messages.
    var path: String { get }

    /// The size of the file in bytes.
    var size: Int64 { get throws(EnvironmentError) }

    /// Appends all of `bytes` to the file.
    ///
    /// If this throws, some of the bytes may have been written.
    func append(_ bytes: UnsafeRawBufferPointer) throws(EnvironmentError)

    /// Writes all of `bytes` at `offset`.
    ///
    /// Several threads may write to ranges that do not overlap. If this throws, some of the bytes may have been
    /// written.
    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws(EnvironmentError)

    /// Frees the disk space of a range if the file system supports it.
    ///
    /// The contents of the range are then undefined.
    func discard(_ range: Range<Int64>)

    /// Reads from `offset` until the buffer is full or the file ends, and returns the number of bytes read.
    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(EnvironmentError) -> Int

    /// Makes the appended data durable.
    func synchronize() throws(EnvironmentError)
}
