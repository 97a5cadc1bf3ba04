internal import Environment

/// The file that stores a checkpoint's ``CheckpointManifest/fingerprints``.
///
/// Each line has an operator, a name and a hexadecimal hash, escaped as in a manifest. The last line has a hash of the
/// other lines. The file is used only to produce a warning, so it is not synced to disk, and is ignored if it is
/// missing or damaged.
extension DiskCheckpointStore {
    static let fingerprintsName = "fingerprints"
    private static let fingerprintsBytesLimit: Int64 = 4 << 20

    func writeFingerprints(of manifest: CheckpointManifest) throws(EnvironmentError) {
        guard let fingerprints = manifest.fingerprints else { return }
        let lines = fingerprints.flatMap { id, hashes in
            hashes.map {
                "\(CheckpointManifest.escaped(id)) \(CheckpointManifest.escaped($0)) \(String($1, radix: 16))\n"
            }
        }
        let body = lines.sorted().joined()
        let bytes = Array((body + Self.lastLine(after: body) + "\n").utf8)
        let path = "\(self.path(manifest.number))/\(Self.fingerprintsName)"
        // Remove any file left by a failed earlier attempt.
        try? self.disk.remove(path)
        let file = try self.disk.createFile(path)
        let result = unsafe bytes.withUnsafeBytes { buffer in
            Result { () throws(EnvironmentError) in try unsafe file.append(buffer) }
        }
        try result.get()
    }

    func fingerprints(of number: Int64) -> [String: [String: UInt64]]? {
        guard let file = try? self.disk.openFile("\(self.path(number))/\(Self.fingerprintsName)"),
            let size = try? file.size, size <= Self.fingerprintsBytesLimit
        else { return nil }
        var bytes = [UInt8](repeating: 0, count: Int(size))
        guard unsafe bytes.withUnsafeMutableBytes({ try? unsafe file.read(at: 0, into: $0) }) == Int(size) else {
            return nil
        }
        var lines = String(decoding: bytes, as: UTF8.self).split(separator: "\n")
        guard let last = lines.popLast(), last == Self.lastLine(after: lines.map { $0 + "\n" }.joined()) else {
            return nil
        }
        var fingerprints: [String: [String: UInt64]] = [:]
        for line in lines {
            let fields = line.split(separator: " ").map(String.init)
            guard fields.count == 3, let id = CheckpointManifest.unescaped(fields[0]),
                let name = CheckpointManifest.unescaped(fields[1]), let hash = UInt64(fields[2], radix: 16)
            else { return nil }
            fingerprints[id, default: [:]][name] = hash
        }
        return fingerprints
    }

    private static func lastLine(after body: String) -> String {
        "end \(String(CheckpointManifest.hash(body.utf8), radix: 16))"
    }
}
