internal import CoreTypes

/// A pure state machine that decides whether the worker of a view may share its process with others.
///
/// Source: docs/decisions/0206-small-views-share-a-process-and-their-input.md
package struct ProcessSharing: Hashable, Sendable {
    package enum Loss: Hashable, Sendable {
        /// The shared process has ended, and nothing points to this view.
        case disturbed
        /// The view may have ended the process, or has become too large for it.
        case unsuitable
    }

    /// The time in milliseconds within which a second disturbance suggests that the cause has not been found.
    package static let suspicionMilliseconds: Int64 = 600_000

    package private(set) var isShared: Bool
    private var disturbedAt: Int64?

    package init(isShared: Bool = false) { self.isShared = isShared }

    /// Starts a run of a job whose plan allows sharing, and which may have lost workers in earlier runs.
    package init(of job: JobCatalog.Job) {
        let hasCrashed: Bool = job.restarts.reasons.contains {
            $0.cause == .failure && $0.recordedFault == .interrupted
        }
        self.isShared = !hasCrashed && job.program.settings.parallelism ?? 1 == 1
    }

    /// Records the loss of a shared worker, and returns whether the view runs alone from now on.
    @discardableResult package mutating func note(_ loss: Loss, now: Int64) -> Bool {
        let isRepeated: Bool = self.disturbedAt.map { now - $0 < Self.suspicionMilliseconds } ?? false
        if loss == .unsuitable || isRepeated { self.isShared = false }
        self.disturbedAt = now
        return !self.isShared
    }
}
