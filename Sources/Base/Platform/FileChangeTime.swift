private import Glibc
internal import PathCalls

/// Access to a file's inode change time (ctime), which is not preserved when the file is copied.
package enum FileChangeTime {
    /// Returns the file's ctime in nanoseconds since 1970, or nil if the file does not exist.
    package static func of(_ path: String) -> Int64? {
        var status = stat()
        guard PathCalls.status(path, &status) == 0 else { return nil }
        return Int64(status.st_ctim.tv_sec) &* 1_000_000_000 &+ Int64(status.st_ctim.tv_nsec)
    }
}
