package import JobsCore

/// The state, health and size of a materialized view, as shown in `weir.views` and in metrics.
package struct ViewSample: Sendable {
    package enum State: String, Sendable {
        case building, running, restarting, replacing, ready, refreshing, stale, failed
    }

    package let name: String
    package var state = State.building
    package var job: UInt64?
    package var rowCount: Int64?
    package var byteCount: Int64?
    package var checkpointAt: Int64?
    package var lateRecords: Int64?
    package var health = JobHealth([])

    /// Whether building the view again could correct its rows, although it has not failed.
    package var hasLostRecords = false
    package var doubt: String?

    /// Whether the view has failed only until a row is corrected.
    package var hasRowError = false

    package init(name: String, job: UInt64?) {
        self.name = name
        self.job = job
    }

    /// Adds the state and the health of the capture that the view reads, which its own job repeats with a delay.
    package mutating func follow(capture: ViewSample) {
        let own = self.health.warnings.filter { !$0.text.contains(capture.name) }
        self.health = JobHealth(own + capture.health.warnings.filter { $0.consequence != nil && !own.contains($0) })
        self.checkpointAt = [self.checkpointAt, capture.checkpointAt].compactMap(\.self).min()
        if self.state == .running, capture.state == .failed || capture.state == .restarting {
            self.state = capture.state
        }
    }

    /// Adds the health of the view's job to the warnings about the view itself.
    package mutating func add(_ reported: JobHealth, freshness: Int64?, now: Int64) {
        // An idle view takes no checkpoints, and instead confirms that its last one is still complete.
        self.checkpointAt = [self.checkpointAt, reported.checkpointAt].compactMap(\.self).max()
        var warnings =
            self.health.warnings.filter { $0.kind != .missedChange || !reported.has(.missedChange) } + reported.warnings
        if reported.checkpointAt == nil, self.state != .building, let checkpointAt, let freshness,
            reported.has(.starting)
        {
            warnings.append(HealthWarning(checkpointAge: now - checkpointAt, freshness: freshness))
        }
        if let lateRecords, lateRecords > 0, !reported.has(.lateRecords) {
            let verdict = StreamDiagnosis.Verdict.lateRecords(lateRecords, cause: nil)
            warnings.append(HealthWarning(.lateRecords, verdict.weight, verdict.description))
        }
        self.health = JobHealth(warnings)
        if self.state == .running, reported.has(.starting, .restarting, .failed) { self.state = .restarting }
    }
}

extension ViewSample {
    /// Sets the state from the view, its job and the newest readable checkpoint of that job.
    package mutating func deriveState(of view: StoredObject, _ job: GenerationJob?, _ found: (any ViewCheckpointFacts)?)
    {
        self.hasRowError = found?.rowError != nil && job?.state != .failed
        if view.current?.snapshotCause != nil {
            self.state = .restarting
        } else if job?.state == .failed || view.pending?.creationFailure != nil || self.hasRowError
            || view.current?.exclusion != nil
        {
            self.state = .failed
        } else if let current = view.current, job?.checkpoint != nil, found?.isReady != false {
            let settled: ViewSample.State =
                current.isStreaming ? .running : current.refreshFailure == nil ? .ready : .stale
            self.state =
                view.pending.map {
                    ($0.definition, $0.script) == (current.definition, current.script) ? .refreshing : .replacing
                } ?? settled
        }
    }
}
