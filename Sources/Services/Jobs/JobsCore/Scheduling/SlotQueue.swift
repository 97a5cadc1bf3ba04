/// Admission control for jobs.
///
/// Each worker process of a job occupies one slot in the cluster.
package enum SlotQueue {
    /// The kind of work in a program, which determines how many workers it needs.
    package enum Content: Hashable, Sendable {
        /// The program has only top-level forms, which the manager evaluates without workers.
        case forms
        case batchJobs
        case streams
    }

    package struct Demand: Hashable, Sendable {
        package internal(set) var slots: Int

        /// Whether the job is a stream, which holds its slots indefinitely.
        package let isStream: Bool

        /// Whether the job must queue for slots.
        ///
        /// A job that was admitted earlier or needs no slots starts immediately.
        package let waits: Bool

        init(_ slots: Int, isStream: Bool = false, waits: Bool = true) {
            self.slots = slots
            self.isStream = isStream
            self.waits = waits
        }

        /// Computes a job's slot demand.
        ///
        /// `nodeCount` is the number of nodes that run workers; by default, a batch job has one worker on each.
        package init(of job: JobCatalog.Job, _ content: Content, nodeCount: Int) {
            let own = job.program.settings.workerCount
            let slots =
                switch content {
                case .forms: 0
                case .batchJobs: own ?? nodeCount
                case .streams: own ?? 1
                }
            // A job that is being cancelled does not queue, because it only has to be marked as ended.
            let isKnown = job.state == .running || job.program.predecessor != 0 || job.isCancelRequested
            self.init(slots, isStream: content == .streams, waits: content != .forms && !isKnown)
        }
    }

    /// Admits jobs in submission order.
    ///
    /// A job that must wait for batch jobs to release their slots blocks all later jobs, so that small jobs cannot
    /// starve it.
    /// A batch job that needs more slots than the streams leave free starts when no other batch job is running.
    ///
    /// - Parameters:
    ///   - jobs: The jobs without a run, oldest first.
    ///   - running: The jobs that have a run.
    ///   - total: The total number of slots, or 0 if no node has reported its slots.
    /// - Returns: The indexes of the jobs that start now.
    package static func admitted(_ jobs: [Demand], running: [Demand], total: Int) -> [Int] {
        var places = jobs.indices.filter { !jobs[$0].waits }
        guard total > 0 else { return places }
        let counted = running + places.map { jobs[$0] }
        var streams = counted.filter(\.isStream).reduce(0) { $0 + $1.slots }
        var batches = counted.filter { !$0.isStream }.reduce(0) { $0 + $1.slots }
        for (place, job) in jobs.enumerated() where job.waits {
            let isAlone = batches == 0 && (!job.isStream || streams == 0)
            if isAlone || streams + batches + job.slots <= total {
                places.append(place)
                if job.isStream { streams += job.slots } else { batches += job.slots }
            } else if !job.isStream || streams == 0 || streams + job.slots <= total {
                break
            }
        }
        return places
    }
}
