internal import Columns
internal import Locks
internal import QueryEngine
internal import QueryPlan

/// A store for the intermediate rows that stages produce.
///
/// Each partition is retained until its last reader has consumed it.
final class EdgeStore: Sendable {
    private struct Partition {
        var pieces: [(order: Int, rows: HeldRows)] = []
        var readerCount: Int
    }

    /// The output partitions of each stage that has readers.
    private let stages: Mutex<[Int: [Partition]]>

    /// Creates a store.
    ///
    /// `readers` must list each edge once for every time that its partitions will be consumed.
    init(readers: [Edge]) {
        var stages: [Int: [Partition]] = [:]
        for edge in readers {
            for stage in edge.stages {
                let readerCount = (stages[stage]?.first?.readerCount ?? 0) + 1
                stages[stage] = Array(repeating: Partition(readerCount: readerCount), count: edge.partitionCount)
            }
        }
        self.stages = Mutex(stages)
    }

    /// Adds rows to each partition of a stage's output, placing them after all rows with the same or a lower `order`.
    func add(_ partitions: [HeldRows], stage: Int, order: Int) {
        self.stages.withLock { stages in
            for (index, rows) in partitions.enumerated() where rows.rowCount > 0 {
                stages[stage]?[index].pieces.append((order, rows))
            }
        }
    }

    /// Returns one partition of an edge, and releases the store's reference to it if no other reader remains.
    func take(_ edge: Edge, partition: Int) -> HeldRows {
        var parts: [HeldRows] = []
        for stage in edge.stages {
            let pieces = self.stages.withLock { stages in
                guard let found = stages[stage]?[partition], found.readerCount > 0 else {
                    preconditionFailure("a partition must be taken once for each of its readers")
                }
                stages[stage]?[partition].readerCount -= 1
                if found.readerCount == 1 { stages[stage]?[partition].pieces = [] }
                return found.pieces
            }
            parts += pieces.sorted { $0.order < $1.order }.map(\.rows)
        }
        return HeldRows(edge.types.map(\.storage), joining: parts)
    }

    /// Returns all partitions of an edge.
    func take(_ edge: Edge) -> HeldRows {
        let partitions = (0..<edge.partitionCount).map { self.take(edge, partition: $0) }
        return HeldRows(edge.types.map(\.storage), joining: partitions)
    }

    /// Frees a stage's unconsumed rows.
    func release(stage: Int) {
        // The rows are returned so that their disk space is freed outside of the lock.
        _ = self.stages.withLock { $0.removeValue(forKey: stage) }
    }
}
