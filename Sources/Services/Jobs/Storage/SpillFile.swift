internal import Engine
internal import Environment
private import Locks

/// A spill file shared by all sorted runs of a job, divided into extents that each belong to one run.
///
/// The file is unnamed, so its space is freed no matter how the process ends. A single file is used so that the limit
/// on open files does not limit the number of runs.
final class SpillFile: Sendable {
    /// The size of an extent.
    ///
    /// It is a multiple of every disk block size, so releasing a run frees all of its space.
    ///
    /// A run that needs less leaves a hole, which takes no space.
    static let extentBytes: Int64 = 4 * 1_024 * 1_024

    private struct State {
        var file: (any DiskFile)?
        var end: Int64 = 0
        var free: [Int64] = []
        var runCount: UInt32 = 0
    }

    private let disk: any Disk
    let directory: String
    private let state = Mutex(State())

    init(disk: any Disk, directory: String) {
        self.disk = disk
        self.directory = directory
    }

    /// Returns the file, creating it on first use, and a new run number.
    func open() throws(EnvironmentError) -> (file: any DiskFile, run: UInt32) {
        try self.state.withLock { state throws(EnvironmentError) in
            state.runCount += 1
            if let file = state.file { return (file, state.runCount) }
            try self.disk.createDirectory(self.directory)
            let file = try self.disk.createUnnamedFile(in: self.directory)
            state.file = file
            return (file, state.runCount)
        }
    }

    /// Allocates an extent and returns its offset.
    func takeExtent() -> Int64 {
        self.state.withLock { state in
            if let free = state.free.popLast() { return free }
            defer { state.end += Self.extentBytes }
            return state.end
        }
    }

    func giveBack(_ extents: [Int64]) {
        let file = self.state.withLock { $0.file }
        for extent in extents {
            file?.discard(extent..<extent + Self.extentBytes)
        }
        self.state.withLock { $0.free.append(contentsOf: extents) }
    }
}

/// The extents of one run, which are freed when the last reference is released.
final class SpillExtents: Sendable {
    let spill: SpillFile
    let starts: [Int64]

    init(_ spill: SpillFile, starts: [Int64]) {
        self.spill = spill
        self.starts = starts
    }

    deinit {
        self.spill.giveBack(self.starts)
    }
}
