/// The decisions that keep a new job from repeating what an earlier one has done.
extension [JobCatalog.Job] {
    /// Returns the newest job whose output a program would write again, given the identities of its streams by name.
    package func earlierWriter(of program: JobSubmission, _ streams: [String: StreamIdentity]) -> JobCatalog.Job? {
        guard !program.startsOver, program.savepoint.isEmpty else { return nil }
        let resumed: [String]? = self.first { $0.id == program.predecessor }?.checkpoints.map(\.stream)
        // A predecessor that has just started takes its first checkpoints when it stops.
        guard resumed?.isEmpty != true else { return nil }
        let new: [StreamIdentity] = streams.filter { resumed?.contains($0.key) != true }.map(\.value)
        return self.last { job in
            let isRunning: Bool = !job.state.isTerminal && !job.isCancelRequested && job.id != program.predecessor
            guard isRunning || !job.checkpoints.isEmpty, let routes = job.program.routes else { return false }
            return new.contains { $0.repeats(routes, isRunning: isRunning) }
        }
    }

    /// The maximum number of failed replacements whose calls a further one does not repeat.
    private static var attemptLimit: Int { 8 }

    /// Returns the journals that an edited program replays if it continues `old`, newest first.
    package func editedJournals(after old: JobCatalog.Job) -> [UInt64] {
        let attempts: [JobCatalog.Job] = self.filter { $0.program.predecessor == old.id && $0.journal != old.journal }
        return attempts.suffix(Self.attemptLimit).reversed().map(\.journal) + [old.journal]
    }

    /// The journals that a running job uses, or that a job may still use if it continues stopped streams.
    package var neededJournals: Set<UInt64> {
        let continued = Set<UInt64>(self.filter { !$0.checkpoints.isEmpty }.map(\.program.predecessor))
        let needing: [JobCatalog.Job] = self.filter { job in
            guard job.state.isTerminal else { return true }
            return job.state != .finished && job.program.routes != nil && !continued.contains(job.id)
        }
        // A job also keeps the positions of its watches in its own journal.
        return Set(needing.flatMap { [$0.journal, $0.id] + $0.program.editedJournals })
    }
}

extension JobCatalog.Job {
    /// The job whose journal records the top-level calls of this one.
    package var journal: UInt64 { self.program.inheritedJournal ?? self.id }

    /// Returns whether a program has this job's text and parameters, apart from the settings of connectors.
    package func isUnchanged(in other: JobSubmission) -> Bool {
        let own: (JobSubmission) -> [[String]] = { $0.parameters.filter { !$0.name.contains(".") }.map { [$0, $1] } }
        return self.program.source == other.source && own(self.program) == own(other)
    }
}
