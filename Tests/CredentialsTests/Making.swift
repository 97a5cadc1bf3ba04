import Foundation

/// A temporary folder that is removed when this object is released.
final class TemporaryFolder {
    let path: String

    init() throws {
        self.path = FileManager.default.temporaryDirectory.appending(path: "weir-\(UUID().uuidString)").path
        try FileManager.default.createDirectory(atPath: self.path, withIntermediateDirectories: true)
    }

    deinit {
        // A leftover temporary file is harmless.
        try? FileManager.default.removeItem(atPath: self.path)
    }
}
