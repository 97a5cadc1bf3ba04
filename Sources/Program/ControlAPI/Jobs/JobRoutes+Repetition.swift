internal import HTTPTypes
internal import JobManagement
internal import JobsCore
internal import ProgramRuntime

extension JobRoutes {
    /// Refuses a program whose streams would repeat another job's output, and lets it replay its predecessor's calls.
    func preventRepetition(by candidate: inout Candidate) async throws {
        guard candidate.review.definesStream else { return }
        let (program, jobs) = (candidate.program, try await self.jobs.all())
        candidate.program.routes = Set(candidate.review.streams.values.flatMap(\.keys))
        guard program.key == nil || !jobs.contains(where: { $0.program.key == program.key }) else { return }
        if let earlier = jobs.earlierWriter(of: program, candidate.review.streams) {
            let name: String = JobName.text(of: earlier.id)
            let (fact, option) =
                earlier.state.isTerminal
                ? ("has already written", "--from \(name)") : ("is already writing", "--replace --from \(name)")
            throw Problem(
                .conflict,
                "cannot start \(program.programName) from the beginning: \(name) \(fact) the same input to the same "
                    + "sink; continue that job with \(option), or pass --from-start to write it again"
            )
        }
        // A program without data has only HTTP calls to replay, and a replacement is the way to renew their results.
        guard program.predecessor != 0, candidate.review.keepsData else { return }
        let old: JobCatalog.Job = try await self.job(program.predecessor)
        if old.isUnchanged(in: program) {
            candidate.program.inheritedJournal = old.journal
        } else if !RunOptions.allowsDuplicates(
            program.parameters.first { $0.name == RunOptions.duplicatesParameter }?.value
        ) {
            candidate.program.editedJournals = jobs.editedJournals(after: old)
        }
    }
}
