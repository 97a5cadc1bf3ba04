package import CoreTypes

/// The output that a map produced from some splits for all downstream subtasks.
///
/// It is stored on a worker's disk.
///
/// Together, the outputs of a job cover every split exactly once. A lost output is recomputed from its splits.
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

    package init(id: ID, splits: [SplitID]) {
        self.id = id
        self.splits = splits
    }
}

/// A table of the existing outputs and the workers that hold them.
struct OutputTable: Sendable {
    private struct Entry {
        let splits: [SplitID]
        var worker: WorkerID

        /// Whether the output's worker has been lost.
        ///
        /// This matters only once a subtask needs the output.
        var isLost = false
    }

    private var entries: [ShuffleOutput.ID: Entry] = [:]

    var ids: [ShuffleOutput.ID] { self.entries.keys.sorted() }

    func ids(on worker: WorkerID) -> [ShuffleOutput.ID] {
        self.entries.filter { $0.value.worker == worker && !$0.value.isLost }.keys.sorted()
    }

    /// The indexes of the workers that hold outputs, in ascending order.
    var places: [Int] { Set(self.entries.values.filter { !$0.isLost }.map(\.worker.place)).sorted() }

    mutating func add(_ output: ShuffleOutput, on worker: WorkerID) {
        self.entries[output.id] = Entry(splits: output.splits, worker: worker)
    }

    /// Records that a lost worker's output has been found by another worker that shares its disk.
    ///
    /// Returns false if the output is unknown or is not lost.
    mutating func revive(_ id: ShuffleOutput.ID, on worker: WorkerID) -> Bool {
        guard self.entries[id]?.isLost == true else { return false }
        self.entries[id]?.worker = worker
        self.entries[id]?.isLost = false
        return true
    }

    mutating func lose(_ worker: WorkerID) {
        for (id, entry) in self.entries where entry.worker == worker { self.entries[id]?.isLost = true }
    }

    mutating func lose(_ id: ShuffleOutput.ID) { self.entries[id]?.isLost = true }

    var hasLost: Bool { self.entries.values.contains(where: \.isLost) }

    /// Removes the lost outputs and returns their splits.
    mutating func removeLost() -> [SplitID] {
        let lost = self.entries.filter(\.value.isLost)
        for id in lost.keys { self.entries[id] = nil }
        return lost.values.flatMap(\.splits).sorted { $0.rawValue < $1.rawValue }
    }

    mutating func removeAll() { self.entries = [:] }
}
