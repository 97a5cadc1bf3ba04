import Environment
import Foundation

@testable import Platform

/// A private directory for one test, which is removed when the test ends.
final class ScratchDirectory: Sendable {
    let path = FileManager.default.temporaryDirectory.path + "/weir-platform-\(UUID().uuidString)"

    init() {
        // If the directory cannot be created, its first use fails.
        try? LocalDisk().createDirectory(self.path)
    }

    deinit {
        // A failure is harmless, because the directory is temporary.
        try? FileManager.default.removeItem(atPath: self.path)
    }
}

extension LocalDisk {
    /// Opens an existing file, such as a device, for writing.
    func openWritable(_ path: String) throws -> any DiskFile {
        LocalFile(path: path, descriptor: unsafe open(path, O_WRONLY))
    }
}
