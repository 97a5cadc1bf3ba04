/// The assignment of a stream's subtasks to processes.
///
/// Each process has the same contiguous range of subtask numbers in every stage.
package struct StreamShare: Hashable, Sendable {
    /// The number of subtasks per stage in each process, by process index.
    package let counts: [Int]

    /// The index of this process.
    package let place: Int

    package init(counts: [Int], place: Int) {
        precondition(counts.indices.contains(place), "the process index must be within the stream's processes")
        self.counts = counts
        self.place = place
    }

    /// Divides the subtasks as evenly as possible among `processCount` processes.
    ///
    /// The first processes get the remainder.
    package init(parallelism: Int, processCount: Int, place: Int) {
        precondition(processCount <= parallelism, "every process has a subtask")
        let (least, surplus) = parallelism.quotientAndRemainder(dividingBy: processCount)
        self.init(counts: (0..<processCount).map { least + ($0 < surplus ? 1 : 0) }, place: place)
    }

    package var parallelism: Int { self.counts.reduce(0, +) }

    /// Returns the numbers of the subtasks in the process with the given index.
    package func subtasks(at place: Int) -> Range<Int> {
        let first = self.counts[..<place].reduce(0, +)
        return first..<first + self.counts[place]
    }

    /// The numbers of the subtasks in this process.
    package var subtasks: Range<Int> { self.subtasks(at: self.place) }

    /// Returns the index of the process that runs a subtask.
    package func place(of subtask: Int) -> Int {
        self.counts.indices.first { self.subtasks(at: $0).contains(subtask) } ?? self.place
    }

    /// Returns the channel number of the frames from a producer to a consumer on the given edge.
    package func channel(_ edge: Int, to consumer: Int, from producer: Int) -> Int {
        (edge * self.parallelism + consumer) * self.parallelism + producer
    }
}
