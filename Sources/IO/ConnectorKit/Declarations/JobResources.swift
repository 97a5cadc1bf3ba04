/// The objects that the sources of one batch job share until it ends, such as the snapshot of a database.
///
/// Isolation: the thread that runs the job and lists its splits.
// SAFETY: only the thread that created the object can reach it, through `current`.
package final class JobResources: @unchecked Sendable {
    private static let bound = TaskLocal<JobResources?>(wrappedValue: nil)

    /// The resources of the batch job that this thread runs, or nil if it runs none.
    package static var current: JobResources? { self.bound.get() }

    package var objects: [AnyHashable: AnyObject] = [:]

    /// Runs a job, and then releases its resources.
    package static func holding<Value>(during job: () -> Value) -> Value {
        self.bound.withValue(JobResources(), operation: job)
    }
}
