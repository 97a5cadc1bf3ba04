internal import Environment

/// The files that store a checkpoint's ``CheckpointManifest/fingerprints`` and ``CheckpointManifest/counts``.
///
/// Each line has an operator, a name and a hexadecimal number, escaped as in a manifest. The last line has a hash of the
/// other lines. No state depends on the files, so they are ignored if they are missing or damaged.
extension DiskCheckpointStore {
    static let fingerprintsName = "fingerprints"
    static let countsName = "counts"

    func writeTables(of manifest: CheckpointManifest) throws(EnvironmentError) {
        try self.write(manifest.fingerprints, as: Self.fingerprintsName, of: manifest.number)
        try self.write(manifest.storedCounts, as: Self.countsName, of: manifest.number)
    }

    private func write(_ table: [String: [String: UInt64]]?, as name: String, of number: Int64) throws(EnvironmentError)
    {
        guard let table else { return }
        let lines = table.flatMap { id, numbers in
            numbers.map {
                "\(CheckpointManifest.escaped(id)) \(CheckpointManifest.escaped($0)) \(String($1, radix: 16))\n"
            }
        }
        let body = lines.sorted().joined()
        let bytes = Array((body + Self.lastLine(after: body.utf8) + "\n").utf8)
        let path = "\(self.path(number))/\(name)"
        try self.checkIsReadable(bytes, at: path)
        if name == Self.fingerprintsName,
            let file = self.link("\(self.path(number - 1))/\(name)", with: bytes, to: path)
        {
            return try file.synchronize()
        }
        let file = try self.disk.createFile(replacing: path)
        try file.append(bytes)
        try file.synchronize()
    }

    /// Links the previous checkpoint's file if it has the same content, because creating a file costs much more.
    ///
    /// Only a cluster does so, since it never resumes from an earlier checkpoint, which would share any damage.
    private func link(_ previous: String, with bytes: [UInt8], to path: String) -> (any DiskFile)? {
        guard self.isLogged, let file = try? self.disk.openFile(previous),
            (try? file.read(at: 0, count: bytes.count + 1)) == bytes, (try? self.disk.link(previous, to: path)) != nil
        else { return nil }
        return file
    }

    func table(_ name: String, of number: Int64) -> [String: [String: UInt64]]? {
        guard let file = try? self.disk.openFile("\(self.path(number))/\(name)"),
            let size = try? file.size, size <= self.byteLimit
        else { return nil }
        var bytes = [UInt8](repeating: 0, count: Int(size))
        guard unsafe bytes.withUnsafeMutableBytes({ try? unsafe file.read(at: 0, into: $0) }) == Int(size) else {
            return nil
        }
        var lines = bytes.split(separator: UInt8(ascii: "\n"))
        guard let last = lines.popLast(), last.elementsEqual(Self.lastLine(after: bytes[..<last.startIndex]).utf8)
        else {
            return nil
        }
        var table: [String: [String: UInt64]] = [:]
        for line in lines {
            let fields = line.split(separator: UInt8(ascii: " ")).map { String(decoding: $0, as: UTF8.self) }
            guard fields.count == 3, let id = CheckpointManifest.unescaped(fields[0]),
                let name = CheckpointManifest.unescaped(fields[1]), let value = UInt64(fields[2], radix: 16)
            else { return nil }
            table[id, default: [:]][name] = value
        }
        return table
    }

    /// Returns whether a checkpoint has a file of counts that cannot be read.
    package func hasDamagedCounts(of number: Int64) -> Bool {
        self.table(Self.countsName, of: number) == nil
            && (try? self.disk.openFile("\(self.path(number))/\(Self.countsName)")) != nil
    }

    private static func lastLine(after body: some Sequence<UInt8>) -> String {
        "end \(String(CheckpointManifest.hash(body), radix: 16))"
    }
}

extension CheckpointManifest {
    /// The prefix of the entries of ``fingerprints`` that describe the catalogues of source databases.
    package static let catalogPrefix = "(catalog)"

    /// The entry of ``fingerprints`` that records a planner generation after the first, even for a stateless query.
    package static let plannerOwner = "planner"
}
