/// A disk that this process does not own and may only read.
package protocol ReadOnlyDisk: Disk {
    /// Returns the error for an attempt to modify the disk.
    func refusal(_ attempt: String) -> EnvironmentError
}

extension ReadOnlyDisk {
    package func createDirectory(_ path: String) throws(EnvironmentError) { throw self.refusal("create '\(path)'") }
    package func createFile(_ path: String) throws(EnvironmentError) -> any DiskFile {
        throw self.refusal("create '\(path)'")
    }
    package func createUnnamedFile(in directory: String) throws(EnvironmentError) -> any DiskFile {
        throw self.refusal("create a file in '\(directory)'")
    }
    package func rename(_ path: String, to newPath: String) throws(EnvironmentError) {
        throw self.refusal("rename '\(path)'")
    }
    package func remove(_ path: String) throws(EnvironmentError) { throw self.refusal("remove '\(path)'") }
    package func synchronizeDirectory(_ path: String) throws(EnvironmentError) { throw self.refusal("write '\(path)'") }
}

/// A file on a ``ReadOnlyDisk``.
package protocol ReadOnlyFile: DiskFile {}

extension ReadOnlyFile {
    private var refusal: EnvironmentError {
        EnvironmentError(
            "write '\(self.path)'",
            reason: .notPermitted,
            detail: "this process has read-only access to the file"
        )
    }

    package func append(_ bytes: UnsafeRawBufferPointer) throws(EnvironmentError) { throw self.refusal }
    package func write(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws(EnvironmentError) {
        throw self.refusal
    }
    package func discard(_ range: Range<Int64>) {}
    package func synchronize() throws(EnvironmentError) { throw self.refusal }
}
