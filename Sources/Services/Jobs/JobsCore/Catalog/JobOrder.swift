/// A scheduler that orders the jobs of one program by their data dependencies.
///
/// Jobs are numbered from 0 in submission order. A job waits only for earlier jobs, so deadlock is impossible.
package struct JobOrder: Sendable {
    /// A dependency on an earlier job, which must be satisfied before a job starts.
    package struct Prerequisite: Hashable, Sendable {
        package enum Condition: Hashable, Sendable {
            /// The earlier job writes this job's input and must finish successfully.
            case finished(JobFootprint.Output)
            /// The earlier job must have ended, because it uses a directory that this job replaces.
            case ended
            /// The earlier job runs concurrently with this one and must have started, because it removes its previous
            /// output on startup.
            case started
        }

        package let job: Int
        package let condition: Condition
    }

    /// A dependency that waiting cannot resolve.
    package enum Hazard: Hashable, Sendable {
        /// The new job reads a snapshot of the output of a stream that never ends.
        case readsUnfinished(JobFootprint.Output, writer: Int)
        /// An earlier job reads the previous contents of a directory that the new job writes.
        case writesAfterRead(JobFootprint.Output, reader: Int)
    }

    package struct Decision: Hashable, Sendable {
        package var prerequisites: [Prerequisite] = []
        package var hazards: [Hazard] = []
    }

    private struct Job {
        let footprint: JobFootprint

        /// The earlier jobs whose output this job reads, directly or indirectly.
        let ancestors: Set<Int>

        /// The earlier jobs that this job must wait for before it starts.
        let prerequisites: [Int]
    }

    /// The jobs that the program has not awaited.
    ///
    /// Awaited jobs are omitted, because the program has already handled their outcome.
    private var jobs: [Int: Job] = [:]

    package init() {}

    /// Determines the prerequisites and hazards of a job without adding the job.
    package func decide(_ footprint: JobFootprint) -> Decision {
        var decision = Decision()
        let ancestors = self.ancestors(of: footprint)
        for (number, job) in self.jobs.sorted(by: { $0.key < $1.key }) {
            let earlier = job.footprint
            var condition: Prerequisite.Condition?
            if let output = earlier.output(readBy: footprint.snapshots) {
                if earlier.isFinite {
                    condition = .finished(output)
                } else if output.isDirectory {
                    condition = .started
                    decision.hazards.append(.readsUnfinished(output, writer: number))
                }
            } else if earlier.output(readBy: footprint.subscriptions)?.isDirectory == true {
                condition = earlier.subscriptions.isEmpty && earlier.isFinite ? .ended : .started
            }
            if earlier.isFinite, let output = footprint.output(readBy: earlier.snapshots), output.isDirectory {
                if condition == nil || condition == .started { condition = .ended }
                if !ancestors.contains(number) { decision.hazards.append(.writesAfterRead(output, reader: number)) }
            }
            let sharesDirectory = footprint.outputs.contains { $0.isDirectory && earlier.outputs.contains($0) }
            if sharesDirectory, earlier.isFinite, condition == nil { condition = .ended }
            if let condition { decision.prerequisites.append(Prerequisite(job: number, condition: condition)) }
        }
        return decision
    }

    package mutating func add(_ footprint: JobFootprint, as number: Int) {
        self.jobs[number] = Job(
            footprint: footprint,
            ancestors: self.ancestors(of: footprint),
            prerequisites: self.decide(footprint).prerequisites.map(\.job)
        )
    }

    /// Records that the program has awaited the given job.
    package mutating func noteAwaited(_ number: Int) { self.jobs[number] = nil }

    private func ancestors(of footprint: JobFootprint) -> Set<Int> {
        self.jobs.reduce(into: []) { found, job in
            guard job.value.footprint.output(readBy: footprint.snapshots) != nil else { return }
            found.formUnion(job.value.ancestors.union([job.key]))
        }
    }

    /// Returns the upstream jobs that must stop before a running stream does, regardless of submission order.
    ///
    /// A job that in turn depends on the stream is omitted, because a cycle would deadlock.
    package func upstream(of number: Int) -> [Int] {
        var downstream: Set<Int> = [number]
        var pending = [number]
        while let writer = pending.popLast() {
            for (reader, job) in self.jobs where self.feeds(writer, reader) || job.prerequisites.contains(writer) {
                if downstream.insert(reader).inserted { pending.append(reader) }
            }
        }
        return self.jobs.keys.filter { !downstream.contains($0) && self.feeds($0, number) }.sorted()
    }

    private func feeds(_ writer: Int, _ reader: Int) -> Bool {
        guard let writer = self.jobs[writer]?.footprint, let reader = self.jobs[reader]?.footprint else { return false }
        return writer.output(readBy: reader.subscriptions) != nil
    }
}
