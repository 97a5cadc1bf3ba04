package import CoreTypes

/// The shuffle data that one subtask has produced for all of its downstream subtasks.
///
/// It is stored on a worker's disk.
///
/// The outputs of a stage that reads splits cover every split exactly once, and a lost output is recomputed from its
/// splits. Any other stage has one output for each subtask, and a lost one is recomputed by running that subtask again.
package struct ShuffleOutput: Hashable, Sendable {
    /// A unique identifier, chosen at random by the worker that writes the output.
    package struct ID: RawRepresentable, Hashable, Comparable, Sendable {
        package let rawValue: UInt64

        package init(rawValue: UInt64) {
            self.rawValue = rawValue
        }

        package static func < (left: ID, right: ID) -> Bool { left.rawValue < right.rawValue }
    }

    package let id: ID

    /// The splits that the output covers.
    ///
    /// Each has been read completely.
    package let splits: [SplitID]

    /// The subtask whose complete result this output contains, or nil if the output covers splits.
    package let producer: SubtaskID?

    package init(id: ID, splits: [SplitID]) {
        self.id = id
        self.splits = splits
        self.producer = nil
    }

    package init(id: ID, producer: SubtaskID) {
        self.id = id
        self.splits = []
        self.producer = producer
    }
}

/// A table of the stored shuffle outputs and the workers that hold them.
struct OutputTable: Sendable {
    private struct Entry {
        let output: ShuffleOutput
        let stage: Int
        var worker: WorkerID
    }

    private var entries: [ShuffleOutput.ID: Entry] = [:]

    /// The outputs that cannot be read or whose worker has been lost.
    ///
    /// They are recomputed only when a subtask needs them.
    private var lost: Set<ShuffleOutput.ID> = []

    var ids: [ShuffleOutput.ID] { self.entries.keys.sorted() }

    func ids(on worker: WorkerID) -> [ShuffleOutput.ID] {
        self.entries.filter { $0.value.worker == worker && !self.lost.contains($0.key) }.keys.sorted()
    }

    func stage(of id: ShuffleOutput.ID) -> Int? { self.entries[id]?.stage }

    /// Returns the indexes of the workers that hold outputs of the given stages, in ascending order.
    func places(of stages: [Int]) -> [Int] {
        let held = self.entries.values.filter { stages.contains($0.stage) && !self.lost.contains($0.output.id) }
        return Set(held.map(\.worker.place)).sorted()
    }

    mutating func add(_ output: ShuffleOutput, of stage: Int, on worker: WorkerID) {
        self.entries[output.id] = Entry(output: output, stage: stage, worker: worker)
    }

    /// Records that a lost worker's output has been found by another worker that shares its disk.
    ///
    /// Returns false if the output is unknown or is not lost.
    mutating func revive(_ id: ShuffleOutput.ID, on worker: WorkerID) -> Bool {
        guard self.lost.remove(id) != nil else { return false }
        self.entries[id]?.worker = worker
        return true
    }

    mutating func lose(_ worker: WorkerID) {
        for (id, entry) in self.entries where entry.worker == worker { self.lost.insert(id) }
    }

    mutating func lose(_ id: ShuffleOutput.ID) {
        if self.entries[id] != nil { self.lost.insert(id) }
    }

    var hasLost: Bool { !self.lost.isEmpty }

    func hasLost(of stage: Int) -> Bool { self.lost.contains { self.entries[$0]?.stage == stage } }

    /// Removes the lost outputs of a stage and returns them.
    mutating func removeLost(of stage: Int) -> [ShuffleOutput] {
        guard self.hasLost else { return [] }
        let ids = self.lost.filter { self.entries[$0]?.stage == stage }
        self.lost.subtract(ids)
        return ids.sorted().compactMap { self.entries.removeValue(forKey: $0)?.output }
    }

    mutating func removeAll() { self = OutputTable() }
}
