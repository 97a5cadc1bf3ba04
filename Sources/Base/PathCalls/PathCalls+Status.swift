package import Glibc

extension PathCalls {
    /// Returns the permission bits of a file, or nil with `errno` set.
    ///
    /// A target that depends on NIO cannot read `stat` itself: the compiler attributes that type to whichever C module it
    /// loads first, and NIO's is not importable.
    package static func permissions(_ path: String) -> mode_t? {
        var status = stat()
        return self.status(path, &status) == 0 ? status.st_mode & 0o7777 : nil
    }

    /// Returns whether the given path refers to a regular file, following symbolic links.
    package static func isRegularFile(_ path: String) -> Bool {
        var status = stat()
        return self.status(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
    }

    /// Returns whether a path names a pipe.
    package static func isPipe(_ path: String) -> Bool {
        var status = stat()
        return self.status(path, &status) == 0 && status.st_mode & S_IFMT == S_IFIFO
    }
}
