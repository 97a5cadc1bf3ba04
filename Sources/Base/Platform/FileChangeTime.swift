private import Glibc
internal import PathCalls

/// The time at which a file's inode last changed, which no copy of the file preserves.
package enum FileChangeTime {
    /// Returns nanoseconds since 1970, or nil if there is no such file.
    package static func of(_ path: String) -> Int64? {
        var status = stat()
        guard PathCalls.status(path, &status) == 0 else { return nil }
        return Int64(status.st_ctim.tv_sec) &* 1_000_000_000 &+ Int64(status.st_ctim.tv_nsec)
    }
}
