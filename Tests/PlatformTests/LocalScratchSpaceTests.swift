import Environment
import Glibc
import Testing

@testable import Platform

@Suite struct LocalScratchSpaceTests {
    private let disk = LocalDisk()
    private let scratch = ScratchDirectory()
    private let space = LocalScratchSpace()

    @Test func `a directory and its contents are removed when the last reference is released`() throws {
        let path = self.scratch.path + "/made"
        var directory: (any Environment.ScratchDirectory)? = try self.space.makeDirectory(in: path)
        let made = try #require(directory?.path)
        _ = try self.disk.createFile(made + "/000001.sst")
        try self.disk.createDirectory(made + "/deeper")
        _ = try self.disk.createFile(made + "/deeper/0.shuffle")
        #expect(try self.disk.list(path).count == 2)

        directory = nil

        #expect(try self.disk.list(path) == [])
    }

    @Test func `directories in use are distinct, and are kept when leftovers are removed`() throws {
        let path = self.scratch.path
        let directories = try (0..<8).map { _ in try self.space.makeDirectory(in: path) }
        for directory in directories { _ = try self.disk.createFile(directory.path + "/file") }

        self.space.removeLeftovers(in: path)

        #expect(Set(directories.map(\.path)).count == 8)
        for directory in directories { #expect(try self.disk.list(directory.path) == ["file"]) }
    }

    @Test func `only the leftovers of a killed process are removed`() throws {
        let path = self.scratch.path
        // Create locks that no process holds, one with its directory and one without.
        _ = try self.disk.createFile(path + "/.weir-state-abc.lock")
        try self.disk.createDirectory(path + "/.weir-state-abc")
        _ = try self.disk.createFile(path + "/.weir-state-abc/000001.sst")
        _ = try self.disk.createFile(path + "/.weir-state-def.lock")
        _ = try self.disk.createFile(path + "/mine.lock")
        try self.disk.createDirectory(path + "/.weir-state-mine")

        self.space.removeLeftovers(in: path)

        #expect(try self.disk.list(path) == [".weir-state-mine", "mine.lock"])
    }

    /// systemd-tmpfiles skips locked directories and files with the sticky bit.
    @Test func `a directory and its lock file are protected from temporary file cleaners`() throws {
        func isFree(_ path: String) -> Bool {
            let descriptor = unsafe open(path, O_RDONLY | O_DIRECTORY)
            defer { close(descriptor) }
            return flock(descriptor, LOCK_EX | LOCK_NB) == 0
        }
        let directory = try self.space.makeDirectory(in: self.scratch.path)
        let lock = try DirectoryLock(self.scratch.path + "/data")

        var status = stat()
        #expect(unsafe stat(directory.path + ".lock", &status) == 0 && status.st_mode & S_ISVTX != 0)
        #expect(!isFree(directory.path) && !isFree(self.scratch.path + "/data"))
        #expect(isFree(self.scratch.path))
        withExtendedLifetime((directory, lock)) {}
    }

    @Test func `the error names a directory that cannot be created`() throws {
        _ = try self.disk.createFile(self.scratch.path + "/file")

        let error = #expect(throws: EnvironmentError.self) {
            try self.space.makeDirectory(in: self.scratch.path + "/file/below")
        }

        #expect(error?.description.contains("file/below") == true)
    }
}
