private import Glibc
internal import PathCalls

/// The entry names in a directory.
struct DirectoryListing {
    /// The sorted names, excluding `.` and `..`.
    let names: [String]

    /// The names that are not valid UTF-8 and therefore cannot be specified in a program.
    ///
    /// Invalid bytes are shown as the replacement character.
    let nonUTF8Names: Set<String>

    /// The names of the symbolic links, and of the entries whose kind the file system does not report.
    private(set) var possibleLinks: [String] = []

    /// Lists a directory, and throws if it cannot be read.
    init(of path: String) throws(SystemFailure) {
        if let files = PathCalls.simulated {
            guard let names = files.list(path) else { throw SystemFailure.last }
            (self.names, self.nonUTF8Names) = (names, [])
            return
        }
        guard let directory = unsafe PathCalls.openDirectory(path) else { throw SystemFailure.last }
        defer { unsafe closedir(directory) }
        var names: [String] = []
        var nonUTF8Names: Set<String> = []
        while true {
            errno = 0
            guard let entry = unsafe readdir(directory) else {
                if errno != 0 { throw SystemFailure.last }
                break
            }
            let name = unsafe withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
                let bytes = unsafe bytes.prefix { $0 != 0 }
                if let name = unsafe String(validating: bytes, as: UTF8.self) { return name }
                let shown = unsafe String(decoding: bytes, as: UTF8.self)
                nonUTF8Names.insert(shown)
                return shown
            }
            guard name != "." && name != ".." else { continue }
            names.append(name)
            let kind = unsafe Int(entry.pointee.d_type)
            if kind == DT_LNK || kind == DT_UNKNOWN { self.possibleLinks.append(name) }
        }
        self.names = names.sorted()
        self.nonUTF8Names = nonUTF8Names
    }

    /// Returns the listing of a directory, or nil if the directory does not exist.
    static func ifExists(_ path: String) throws(SystemFailure) -> DirectoryListing? {
        do {
            return try DirectoryListing(of: path)
        } catch {
            guard error.code == ENOENT || error.code == ENOTDIR else { throw error }
            return nil
        }
    }
}
