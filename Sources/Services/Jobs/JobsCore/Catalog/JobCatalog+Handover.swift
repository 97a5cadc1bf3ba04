package import CoreTypes

/// The phase of a handover, in which a new job replaces its predecessor.
///
/// The predecessor remains active until the replacement is confirmed or rolled back, so that it can resume. At most one
/// of the two jobs has a valid run. See `docs/decisions/0087-a-replaced-job-is-suspended-until-its-successor-runs.md`.
package enum Handover: String, Hashable, Sendable {
    /// The predecessor is taking its final checkpoint, and the new job is waiting.
    case stopping

    /// The predecessor has stopped and released its sinks, and the new job may start.
    case starting

    /// The predecessor failed while it was stopping, so its worker may keep the sinks open for a few more seconds.
    case recovering
}

extension JobSubmission {
    /// The file name without its directory, which identifies a program across versions.
    package var programName: Substring { self.name.split(separator: "/").last ?? "" }
}

extension JobCatalog {
    /// The version of the jobs service that introduced handovers and programs with both streams and actors.
    package static let handoverVersion = 2

    /// The placeholder manager of a job that resumes after a rollback.
    ///
    /// As with ``noManager``, the leader starts the job's next run.
    package static let resumed = ReplicaID(node: 0, incarnation: 1)

    /// The manager of a job whose node has released it because of a fault, and has recorded that reason.
    package static let unfitManager: ReplicaID = ReplicaID(node: 0, incarnation: 2)

    /// The jobs that must take a final checkpoint and stop so that their replacements can start.
    package var stoppingJobs: Set<UInt64> {
        Set(self.jobs.lazy.filter { $0.handover == .stopping }.map(\.program.predecessor))
    }

    /// The jobs that are blocked by a handover, and the reason for each.
    package var heldJobs: [UInt64: String] {
        var held: [UInt64: String] = [:]
        for job in self.jobs {
            guard let phase = job.handover else { continue }
            if phase == .stopping {
                held[job.id] = "is waiting for the final checkpoint of \(JobName.text(of: job.program.predecessor))"
            } else if self[job.program.predecessor]?.state.isTerminal == false {
                held[job.program.predecessor] = "is suspended while \(JobName.text(of: job.id)) starts"
            }
        }
        return held
    }

    /// Returns whether a handover in progress prevents the given job from starting a new run.
    func isHeld(_ place: Int) -> Bool {
        self.jobs[place].handover == .stopping || self.replacement(of: place) != nil
    }

    private func replacement(of place: Int) -> Int? {
        let id = self.jobs[place].id
        return self.jobs[place...].firstIndex { $0.program.predecessor == id && $0.handover != nil }
    }

    // MARK: Commands

    /// Submits a program, and starts a handover if its predecessor has not ended.
    ///
    /// The submission is rejected if a job with the same name has an ID greater than `newest`.
    mutating func replace(with program: JobSubmission, newest: UInt64, at index: UInt64) -> JobOutcome {
        if let known = self.job(withKey: program.key) { return .done(known.id) }
        guard !self.jobs.contains(where: { $0.id > newest && $0.program.programName == program.programName }),
            self[program.predecessor]?.state != .finished, self[program.predecessor]?.program.isView != true
        else { return .refused }
        guard let old = self[program.predecessor], !old.state.isTerminal else { return self.submit(program, at: index) }
        guard old.handover == nil, self.successor(of: old.id) == nil, self.makeCapacity() else { return .refused }
        var job = Job(id: index, program: program)
        job.handover = .stopping
        self.jobs.append(job)
        if old.state == .submitted, let place = self.place(old.id) { self.suspend(place, as: .starting, at: index) }
        return .done(index)
    }

    /// Ends a job, or suspends it if it stopped in order to be replaced.
    mutating func end(_ place: Int, as state: Job.State, detail: String, at index: UInt64) {
        let isStopping = self.replacement(of: place).map { self.jobs[$0].handover == .stopping } ?? false
        self.jobs[place].detail = detail
        if isStopping {
            // A run has no result if its worker or its manager was lost.
            self.suspend(place, as: state == .failed || detail.isEmpty ? .recovering : .starting, at: index)
            guard state == .finished || self.jobs[place].isCancelRequested else { return }
        }
        self.jobs[place].state = state
        if state == .finished { self.confirm(place) } else { self.rollBack(place, at: index) }
    }

    /// Returns whether the given job is still active but has no run that could report its completion.
    func isIdle(_ place: Int) -> Bool {
        self.jobs[place].state == .submitted
            || self.replacement(of: place).map { self.jobs[$0].handover != .stopping } ?? false
    }

    /// Completes the job's handover, if one is in progress, and ends its predecessor.
    mutating func confirm(_ place: Int) {
        guard self.jobs[place].handover != nil else { return }
        self.jobs[place].handover = nil
        if let old = self.openPredecessor(of: place) { self.jobs[old].state = .cancelled }
    }

    /// Fences off the job's current run, and passes the job's checkpoints to its replacement.
    private mutating func suspend(_ place: Int, as phase: Handover, at index: UInt64) {
        guard let new = self.replacement(of: place) else { return }
        self.jobs[place].epoch = index
        self.jobs[new].checkpoints = self.jobs[place].checkpoints
        self.jobs[new].handover = phase
    }

    /// Resumes the predecessor of a job that has ended during its handover.
    private mutating func rollBack(_ place: Int, at index: UInt64) {
        guard self.jobs[place].handover != nil else { return }
        self.jobs[place].handover = nil
        // These checkpoints are about to become outdated, so no job may resume from them.
        self.jobs[place].checkpoints = []
        guard let old = self.openPredecessor(of: place) else { return }
        // Advance the epoch, so that a run that is still stopping cannot end the job.
        self.jobs[old].epoch = index
        self.jobs[old].manager = Self.resumed
        self.jobs[old].detail = ""
    }

    private func openPredecessor(of place: Int) -> Int? {
        self.place(self.jobs[place].program.predecessor).flatMap { self.jobs[$0].state.isTerminal ? nil : $0 }
    }
}
