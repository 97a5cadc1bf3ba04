import Testing

@testable import Platform

@Suite struct DirectoryLockTests {
    @Test func `a directory can be locked only once, and is free again when the lock is released`() throws {
        let scratch = ScratchDirectory()
        let directory = "\(scratch.path)/state/job"

        var first = try DirectoryLock(directory)
        let second = try DirectoryLock(directory)
        #expect(first != nil && second == nil)

        first = nil
        #expect(try DirectoryLock(directory) != nil)
    }
}
