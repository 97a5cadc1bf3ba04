package import Glibc
internal import SimulationSwitch

/// Wrappers for the system calls that take paths.
///
/// A C string ends at its first zero byte, so for `"data\0"` the kernel would read, replace or remove `data`. These
/// wrappers reject such a path with `EINVAL`, and nothing else in Weir passes paths to C.
///
/// They report failure as the C functions do: they return -1 or nil and set `errno`.
package enum PathCalls {
    package static func open(_ path: String, _ flags: Int32, _ mode: mode_t = 0) -> Int32 {
        if let simulated { return simulated.open(path, flags: flags) }
        return unsafe self.pass(path, failure: -1) { unsafe Glibc.open($0, flags, mode) }
    }

    package static func makeDirectory(_ path: String, _ mode: mode_t) -> Int32 {
        if let simulated { return simulated.makeDirectory(path) }
        return unsafe self.pass(path, failure: -1) { unsafe mkdir($0, mode) }
    }

    package static func removeDirectory(_ path: String) -> Int32 {
        if let simulated { return simulated.remove(path) }
        return unsafe self.pass(path, failure: -1) { unsafe rmdir($0) }
    }

    /// Removes a file or a symbolic link, without following the link.
    package static func unlink(_ path: String) -> Int32 {
        if let simulated { return simulated.remove(path) }
        return unsafe self.pass(path, failure: -1) { unsafe Glibc.unlink($0) }
    }

    /// Removes a file or an empty directory.
    package static func remove(_ path: String) -> Int32 {
        unsafe self.pass(path, failure: -1) { unsafe Glibc.remove($0) }
    }

    /// Opens a directory for `readdir`.
    package static func openDirectory(_ path: String) -> OpaquePointer? {
        unsafe self.pass(path, failure: nil) { unsafe opendir($0) }
    }

    package static func rename(_ path: String, to newPath: String) -> Int32 {
        if let simulated { return simulated.rename(path, to: newPath) }
        return unsafe self.pass(path, failure: -1) { old in
            unsafe self.pass(newPath, failure: -1) { new in unsafe Glibc.rename(old, new) }
        }
    }

    package static func link(_ path: String, to newPath: String) -> Int32 {
        unsafe self.pass(path, failure: -1) { old in
            unsafe self.pass(newPath, failure: -1) { new in unsafe Glibc.link(old, new) }
        }
    }

    package static func access(_ path: String, _ mode: Int32) -> Int32 {
        if let simulated { return simulated.status(of: path) == nil ? -1 : 0 }
        return unsafe self.pass(path, failure: -1) { unsafe faccessat(AT_FDCWD, $0, mode, AT_EACCESS) }
    }

    /// Changes the permissions of a file or directory.
    package static func change(_ path: String, to mode: mode_t) -> Int32 {
        unsafe self.pass(path, failure: -1) { unsafe chmod($0, mode) }
    }

    /// Stores the metadata of a path in `status`.
    ///
    /// If `followsLinks` is true, a symbolic link is resolved to its target.
    package static func status(_ path: String, _ status: inout stat, followsLinks: Bool = true) -> Int32 {
        if let simulated { return simulated.status(of: path)?.store(in: &status) ?? -1 }
        return unsafe self.pass(path, failure: -1) {
            unsafe fstatat(AT_FDCWD, $0, &status, followsLinks ? 0 : AT_SYMLINK_NOFOLLOW)
        }
    }

    /// Returns the canonical path, without symbolic links, `.` or `..`.
    package static func real(_ path: String) -> String? {
        if SimulationSwitch.isOn { return path.contains("*") ? nil : path }
        guard let resolved = unsafe self.pass(path, failure: nil, to: { unsafe realpath($0, nil) }) else { return nil }
        defer { unsafe free(resolved) }
        return unsafe String(cString: resolved)
    }

    /// Calls a C function with a path, or returns `failure` if the path contains a zero byte.
    package static func pass<Result>(
        _ path: String,
        failure: Result,
        to call: (UnsafePointer<CChar>) -> Result
    ) -> Result {
        // A simulated process must not touch the real file system.
        guard !SimulationSwitch.isOn else {
            errno = ENOSYS
            return failure
        }
        guard !path.utf8.contains(0) else {
            errno = EINVAL
            return failure
        }
        return unsafe path.withCString(call)
    }
}
