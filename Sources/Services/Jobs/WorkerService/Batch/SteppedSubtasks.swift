/// A set of subtasks that the caller runs step by step instead of on worker threads.
///
/// Isolation: one thread.
final class SteppedSubtasks {
    private var steps: [() -> SubtaskStep]
    private let threads: SubtaskThreads

    /// Creates the set.
    ///
    /// `threads` is never started, and is used only to report whether the subtasks have started and ended.
    init(_ steps: [() -> SubtaskStep], insteadOf threads: SubtaskThreads) {
        self.steps = steps
        self.threads = threads
        threads.noteStepping(isOver: steps.isEmpty)
    }

    /// The number of subtasks that have not ended.
    var count: Int { self.steps.count }

    /// Runs one step of the subtask at `index`.
    func step(_ index: Int) {
        guard self.steps[index]() == .ended else { return }
        self.steps.remove(at: index)
        self.threads.noteStepping(isOver: self.steps.isEmpty)
    }
}
