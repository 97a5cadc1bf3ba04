import Environment
private import Glibc
import PathCalls
import Platform

/// Atomic replacement of a file's contents.
enum FileReplacement {
    /// Writes `bytes` to a temporary file with the same permissions and renames it over the file.
    ///
    /// If `path` is a symbolic link, its target is replaced.
    ///
    /// - Throws: An error if the file cannot be replaced. The file is then unchanged.
    static func write(_ bytes: [UInt8], to path: String) throws(ProgramFileError) {
        let target = PathCalls.real(path) ?? path
        guard let mode = PathCalls.permissions(target) else { throw ProgramFileError(.last("access '\(path)'")) }
        // The process ID makes the name unique among concurrent processes. A file left by a killed process is
        // overwritten.
        let temporary = "\(target).weir-\(getpid())"
        let flags = O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW
        let descriptor = PathCalls.open(temporary, flags, 0o600)
        guard descriptor >= 0 else { throw ProgramFileError(.last("create '\(temporary)'")) }
        do throws(ProgramFileError) {
            try self.fill(descriptor, with: bytes, mode: mode, name: temporary)
            guard PathCalls.rename(temporary, to: target) == 0 else {
                throw ProgramFileError(.last("replace '\(path)'"))
            }
        } catch {
            _ = PathCalls.unlink(temporary)
            throw error
        }
    }

    /// Writes all bytes, syncs the file to disk and closes it.
    private static func fill(
        _ descriptor: Int32,
        with bytes: [UInt8],
        mode: mode_t,
        name: String
    ) throws(ProgramFileError) {
        defer { close(descriptor) }
        var written = 0
        while written < bytes.count {
            let rest = bytes[written...]
            let count = unsafe rest.withUnsafeBytes { buffer in
                unsafe Glibc.write(descriptor, buffer.baseAddress, buffer.count)
            }
            if count > 0 {
                written += count
            } else if errno != EINTR {
                throw ProgramFileError(.last("write '\(name)'"))
            }
        }
        guard fchmod(descriptor, mode) == 0, fsync(descriptor) == 0 else {
            throw ProgramFileError(.last("write '\(name)'"))
        }
    }
}
