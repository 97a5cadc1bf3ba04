internal import ConnectorKit

/// The search for unread content in the rotated files of logs that a stream reads from another node.
///
/// A checkpoint does not name the copies of a log, and no pattern need match them after a rotation. A stream that
/// resumes therefore compares them with the files that it reads.
struct RotatedCopies {
    /// The nodes that read some generation of each path.
    private(set) var readers: [String: Set<UInt32>] = [:]

    /// The greatest length of the files with each fingerprint that are read, or that predate the stream.
    private var lengths: [ByteDigest: Int64] = [:]
    private var startTime: Int64 = .max

    init(splits: [StreamSplit]) {
        for split in splits {
            guard let name = NodeSplitName(split.name),
                let record = FileBookmark(StreamSplit(name: name.local, position: split.position))?.record
            else { continue }
            if let baseline = record.baseline {
                self.startTime = min(self.startTime, baseline.startTime)
                for head in baseline.heads { self.lengths[head] = .max }
            }
            guard record.inode != 0 else { continue }
            self.readers[record.path, default: []].insert(name.node)
            self.noteRead(record)
        }
    }

    private mutating func noteRead(_ record: FileRecord) {
        // Only a plain file reveals its length without being read.
        let length: Int64 = record.kind == .plain ? record.length : .max
        self.lengths[record.head] = max(length, self.lengths[record.head] ?? 0)
    }

    /// Returns those of each node's rotated files whose content is not known to be read.
    mutating func unread(among rotated: [UInt32: [FileRecord]]) -> [UInt32: [FileRecord]] {
        for (node, records) in rotated {
            for record in records where self.readers[record.path]?.contains(node) == true { self.noteRead(record) }
        }
        return rotated.mapValues { records in
            records.filter { $0.stamp.modified >= self.startTime && $0.length > self.lengths[$0.head] ?? 0 }
        }
    }

    /// Returns the fingerprints of the rotated files that the given logs have on a disk.
    static func find(ofLogs paths: [String], on disk: some FileInspector) -> [FileRecord] {
        let tracker = FileTracker(FileTracker.Configuration(summary: ""))
        return paths.flatMap { path -> [FileRecord] in
            let home = disk.target(of: path)
            return tracker.rotatedPaths(ofLog: home, disk).compactMap { location in
                guard let file = disk.file(at: location), case .content(let sample) = disk.inspect(file) else {
                    return nil
                }
                return FileRecord(file, sample, path: path, home: home, location: location)
            }
        }
    }
}
