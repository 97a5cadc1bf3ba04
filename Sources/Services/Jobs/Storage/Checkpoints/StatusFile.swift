package import JobsCore
package import Environment

/// A file in a running stream's state directory that publishes the stream's metrics to other processes.
///
/// The file is replaced atomically. It is not synced to disk, because it is not needed after a crash.
package struct StatusFile {
    package static let name = "status"

    private let disk: any Disk
    private let directory: String

    package init(disk: any Disk, directory: String) {
        self.disk = disk
        self.directory = directory
    }

    package func write(_ status: StreamStatus) throws(EnvironmentError) {
        let path = "\(self.directory)/\(Self.name)"
        try self.disk.createDirectory(self.directory)
        let file = try self.disk.createFile(replacing: "\(path).new")
        try file.append(Array(status.text.utf8))
        try self.disk.rename("\(path).new", to: path)
    }

    /// Returns the status, or nil if the file is missing or does not contain a status.
    package func read() throws(EnvironmentError) -> StreamStatus? {
        let bytes: [UInt8]
        do {
            bytes = try self.disk.openFile("\(self.directory)/\(Self.name)").read(at: 0, count: StreamStatus.byteLimit)
        } catch {
            if error.reason == .notFound { return nil }
            throw error
        }
        return StreamStatus(parsing: String(decoding: bytes, as: UTF8.self))
    }
}
