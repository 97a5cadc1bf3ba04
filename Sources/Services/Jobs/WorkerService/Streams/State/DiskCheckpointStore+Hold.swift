internal import Environment
internal import Platform
package import Storage

/// The holds that last only for a given time, which is the content of their file.
extension DiskCheckpointStore {
    private var holdPath: String { "\(self.directory)/hold" }

    /// Asks a running stream to delay its next early checkpoint, if the directory is writable.
    package func requestHold(milliseconds: UInt32) {
        try? LocalDisk().remove(self.holdPath + ".new")
        try? LocalDisk().createFile(self.holdPath + ".new").append(Array("\(milliseconds)".utf8))
        try? LocalDisk().rename(self.holdPath + ".new", to: self.holdPath)
    }

    /// Removes a request for a hold and returns its milliseconds, which are the maximum if it has no limit.
    package func takeHoldMilliseconds() -> UInt32? {
        guard let file = try? LocalDisk().openFile(self.holdPath), self.takeHold() else { return nil }
        return (try? file.read(at: 0, count: 10)).flatMap { UInt32(String(decoding: $0, as: UTF8.self)) } ?? .max
    }
}
