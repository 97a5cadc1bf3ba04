import Foundation

/// A private directory for one test, which is removed when the test ends.
final class TemporaryFolder {
    let path: String

    init() throws {
        self.path = FileManager.default.temporaryDirectory.path + "/weir-run-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: self.path, withIntermediateDirectories: true)
    }

    deinit {
        // A failure is harmless, because the directory is temporary.
        try? FileManager.default.removeItem(atPath: self.path)
    }

    func file(_ name: String) -> String {
        "\(self.path)/\(name)"
    }

    /// Writes a file, creating its parent directories.
    func write(_ bytes: some Sequence<UInt8>, to name: String) throws {
        let url = URL(filePath: self.file(name))
        try FileManager.default.createDirectory(at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
        try Data(bytes).write(to: url)
    }

    func write(_ text: String, to name: String) throws {
        try self.write(Array(text.utf8), to: name)
    }

    func read(_ name: String) throws -> Data {
        try Data(contentsOf: URL(filePath: self.file(name)))
    }

    /// Creates an empty file and opens it for writing.
    func open(_ name: String) throws -> FileHandle {
        try self.write("", to: name)
        return try FileHandle(forWritingTo: URL(filePath: self.file(name)))
    }

    /// Returns the sorted paths below a directory, or nil if the directory does not exist.
    func names(in directory: String) -> [String]? {
        try? FileManager.default.subpathsOfDirectory(atPath: self.file(directory)).sorted()
    }

    /// Returns the lines of each part file in a directory.
    func parts(of directory: String = "out") throws -> [[String]] {
        try (self.names(in: directory) ?? []).filter { $0.hasPrefix("part-") }.map { name in
            String(decoding: try self.read("\(directory)/\(name)"), as: UTF8.self)
                .split(separator: "\n").map { String($0) }
        }
    }

    /// Returns the sorted lines of all part files.
    func lines(of directory: String = "out") throws -> [String] {
        try self.parts(of: directory).flatMap { $0 }.sorted()
    }
}

/// A small in-memory file system that fills up quickly.
final class SmallDisk {
    static var isPossible: Bool { geteuid() == 0 }

    private let path: String

    /// Creates the directory `path` and mounts a file system of `bytes` bytes on it.
    ///
    /// Mounting fails in some containers.
    init(path: String, bytes: Int) throws {
        self.path = path
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        let options = "size=\(bytes)"
        let result = unsafe options.withCString { unsafe mount("tmpfs", path, "tmpfs", 0, $0) }
        guard result == 0 else { throw POSIXError(POSIXErrorCode(rawValue: errno) ?? .EPERM) }
    }

    func resize(bytes: Int) throws {
        let options = "size=\(bytes)"
        let result = unsafe options.withCString { unsafe mount("tmpfs", self.path, "tmpfs", UInt(MS_REMOUNT), $0) }
        guard result == 0 else { throw POSIXError(POSIXErrorCode(rawValue: errno) ?? .EPERM) }
    }

    deinit {
        unsafe umount2(self.path, Int32(MNT_DETACH))
    }
}
