import Environment
import Foundation
import Testing

@testable import Platform

@Suite struct PrivateDiskTests {
    private let disk = PrivateDisk()
    private let scratch = ScratchDirectory()

    private func rights(of name: String) throws -> Int {
        let attributes = try FileManager.default.attributesOfItem(atPath: "\(self.scratch.path)/\(name)")
        return try #require(attributes[.posixPermissions] as? Int)
    }

    @Test func `new files and directories are private, and existing ones keep their permissions`() throws {
        let path = self.scratch.path
        try LocalDisk().createDirectory(path + "/shared")
        let before = try self.rights(of: "shared")

        try self.disk.createDirectory(path + "/shared")
        try self.disk.createDirectory(path + "/shared/a/b")
        _ = try self.disk.createFile(path + "/shared/a/b/file")

        #expect(try self.rights(of: "shared") == before)
        #expect(try self.rights(of: "shared/a") == 0o700)
        #expect(try self.rights(of: "shared/a/b") == 0o700)
        #expect(try self.rights(of: "shared/a/b/file") == 0o600)
    }

    @Test func `claiming a directory that others can read makes it and its contents private, once`() throws {
        let path = self.scratch.path + "/data"
        try LocalDisk().createDirectory(path + "/logs")
        _ = try LocalDisk().createFile(path + "/logs/file")
        try FileManager.default.setAttributes([.posixPermissions: 0o755], ofItemAtPath: path)
        try FileManager.default.createSymbolicLink(atPath: path + "/link", withDestinationPath: "/")

        let first = try PrivateDisk.claim(path)
        let second = try PrivateDisk.claim(path)

        #expect([first, second] == [.becamePrivate, .wasPrivate])
        #expect(try self.rights(of: "data") == 0o700)
        #expect(try self.rights(of: "data/logs") == 0o700)
        #expect(try self.rights(of: "data/logs/file") == 0o600)
    }
}
