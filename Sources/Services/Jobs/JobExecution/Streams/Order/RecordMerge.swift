internal import ConnectorKit
internal import Engine
internal import Environment
internal import Storage

/// A position in a sequence of record files, with the time by which its record is ordered.
final class RecordCursor {
    enum Content {
        /// The output of a writer, with the current time in milliseconds since 1970.
        case output(now: Int64)
        /// A sorted run, in which each record follows an empty record that holds its time.
        case run
    }

    /// How far a time can be ahead of both the clock and the preceding record before it is ignored as wrong.
    static let leadLimit: Int64 = 60_000
    static let blockBytes = 64 << 10

    private let content: Content
    private var reader: RecordFileReader
    let block = OutputBlock()
    private(set) var index = -1

    /// The record's time, or that of the preceding record if it has no usable one.
    private(set) var time = Int64.min

    init(_ paths: [String], _ content: Content, on disk: any Disk) {
        self.reader = RecordFileReader(paths: paths, on: disk)
        self.content = content
    }

    /// Moves to the next record, or returns false at the end.
    func advance() throws(CheckpointError) -> Bool {
        guard try self.step() else { return false }
        let time = min(self.block.eventTime(self.index), SliceGrid.timeLimit)
        guard case .output(let now) = self.content else {
            self.time = time
            return try self.step()
        }
        if time != .min, self.time == .min || time <= max(now, self.time) + Self.leadLimit { self.time = time }
        return true
    }

    private func step() throws(CheckpointError) -> Bool {
        self.index += 1
        guard self.index >= self.block.count else { return true }
        try self.reader.read(into: self.block, bytesLimit: Self.blockBytes)
        self.index = 0
        return self.block.count > 0
    }
}

/// A stable merge of records by time, which keeps the order of each input.
struct RecordMerge {
    private static let recordsPerBlock = 4_096

    private let cursors: [RecordCursor]
    private var times = TournamentTree()

    init(_ cursors: [RecordCursor]) throws(CheckpointError) {
        self.cursors = cursors
        for cursor in cursors { self.times.append(try cursor.advance() ? cursor.time : TournamentTree.absent) }
    }

    /// Replaces the block's content with the next records, and leaves it empty at the end.
    mutating func read(into block: OutputBlock, asRun: Bool = false) throws(CheckpointError) {
        block.removeAll()
        while block.count < Self.recordsPerBlock, block.byteCount < RecordCursor.blockBytes,
            let next = self.times.indexOfSmallest
        {
            let cursor = self.cursors[next]
            if asRun { unsafe block.append(key: nil, value: nil, timestamp: cursor.time) }
            block.append(cursor.index, of: cursor.block)
            self.times[next] = try cursor.advance() ? cursor.time : TournamentTree.absent
        }
    }

    /// Writes all records to a file.
    mutating func write(to path: String, on disk: any Disk, asRun: Bool = false) throws(CheckpointError) {
        let (file, block) = (try RecordFileWriter(path: path, on: disk), OutputBlock())
        repeat {
            try self.read(into: block, asRun: asRun)
            try file.append(block, from: 0)
        } while block.count > 0
        try file.finish()
    }
}
