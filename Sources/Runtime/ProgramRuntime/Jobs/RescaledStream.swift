internal import CoreTypes
internal import JobExecution
internal import JobsCore
internal import Synchronization

/// A stream that resumes from an unaligned checkpoint at another parallelism.
///
/// In-flight records can be restored only to their own channels. A first run therefore processes them at the stored
/// parallelism and takes a savepoint, from which the second run resumes.
final class RescaledStream: JobDriver {
    private let aligning: any JobDriver
    private let rescaled: any JobDriver
    private let isAligned = Atomic(false)

    init(aligning: any JobDriver, rescaled: any JobDriver) {
        self.aligning = aligning
        self.rescaled = rescaled
    }

    var id: JobID { self.rescaled.id }

    func run() -> JobSummary {
        let summary = self.aligning.run()
        guard summary.state == .finished else { return summary }
        self.isAligned.store(true, ordering: .releasing)
        return self.rescaled.run()
    }

    func snapshot() -> JobSnapshot {
        self.isAligned.load(ordering: .acquiring) ? self.rescaled.snapshot() : self.aligning.snapshot()
    }

    func cancel() {
        self.aligning.cancel()
        self.rescaled.cancel()
    }
}
