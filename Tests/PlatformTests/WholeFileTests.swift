import Environment
import Foundation
import Testing

@testable import Platform

@Suite struct WholeFileTests {
    private let scratch = ScratchDirectory()

    private var path: String { self.scratch.path + "/file" }

    @Test func `a file is replaced atomically, even if a crash left a temporary file`() throws {
        try WholeFile.write([1, 2, 3], to: self.path)
        try Data([9]).write(to: URL(filePath: self.path + ".new"))

        try WholeFile.write([4], to: self.path)

        #expect(try WholeFile.read(self.path, byteLimit: 1) == [4])
        #expect(try LocalDisk().list(self.scratch.path) == ["file"])
    }

    @Test func `only the owner may read the file, whatever its previous permissions were`() throws {
        try Data([9]).write(to: URL(filePath: self.path))

        try WholeFile.write([], to: self.path)

        let attributes = try FileManager.default.attributesOfItem(atPath: self.path)
        #expect(attributes[.posixPermissions] as? Int == 0o600)
        #expect(try WholeFile.read(self.path, byteLimit: 0) == [])
    }

    @Test func `reading a file that is too long fails, and a missing file reads as nil`() throws {
        try WholeFile.write([1, 2], to: self.path)

        let error = #expect(throws: EnvironmentError.self) { try WholeFile.read(self.path, byteLimit: 1) }

        #expect(error?.detail == "the file has 2 bytes, but the limit is 1")
        #expect(try WholeFile.read(self.path + "-missing", byteLimit: 1) == nil)
    }
}
