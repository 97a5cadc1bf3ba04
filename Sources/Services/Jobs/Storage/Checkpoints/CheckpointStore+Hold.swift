internal import Environment

/// The request of a reader that needs the newest checkpoint to last, which is a file with a duration.
extension DiskCheckpointStore {
    private var holdPath: String { "\(self.directory)/hold" }

    /// Asks a running stream to delay its next early checkpoint, if the directory is writable.
    package func requestHold(milliseconds: UInt32 = .max) {
        try? self.disk.remove(self.holdPath + ".new")
        try? self.disk.createFile(self.holdPath + ".new").append(Array("\(milliseconds)".utf8))
        try? self.disk.rename(self.holdPath + ".new", to: self.holdPath)
    }

    /// Removes a request for a hold and returns its milliseconds, which are the maximum if it has no limit.
    package func takeHoldMilliseconds() -> UInt32? {
        guard let file = try? self.disk.openFile(self.holdPath), (try? self.disk.remove(self.holdPath)) != nil else {
            return nil
        }
        return (try? file.read(at: 0, count: 10)).flatMap { UInt32(String(decoding: $0, as: UTF8.self)) } ?? .max
    }
}
