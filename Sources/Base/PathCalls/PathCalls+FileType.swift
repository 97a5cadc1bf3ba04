import Glibc

extension PathCalls {
    /// Returns whether a path leads to a regular file, after symbolic links are followed.
    package static func isRegularFile(_ path: String) -> Bool {
        var status = stat()
        return self.status(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
    }
}
