import Foundation
import PathCalls
import Testing

@testable import Platform

@Suite struct GuardedPathsTests {
    private let scratch = ScratchDirectory()

    @Test func `guarded paths are recognised through links and dots, and their siblings are not guarded`() throws {
        let path = self.scratch.path
        try LocalDisk().createDirectory(path + "/data/keys")
        try FileManager.default.createSymbolicLink(atPath: path + "/link", withDestinationPath: path + "/data")

        GuardedPaths.add([path + "/data/keys", path + "/data/later"])

        for name in ["data/keys", "data/keys/a", "link/keys/a", "data/../data/keys/a", "link/later", "data/later/b"] {
            #expect(GuardedPaths.include("\(path)/\(name)"), "\(name)")
        }
        for name in ["data", "data/keys-of-mine", "data/other", "link", "later"] {
            #expect(!GuardedPaths.include("\(path)/\(name)"), "\(name)")
        }
    }
}
