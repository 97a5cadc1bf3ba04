internal import ClusterService
internal import JobsCore

/// Prometheus metrics for the jobs that a node manages.
extension NodeMetrics {
    /// Adds the metrics of `jobs`, and of the `runs` that this node manages itself.
    mutating func add(_ jobs: [JobCatalog.Job], _ runs: [(id: UInt64, progress: JobProgressReport?)]) {
        let states = Dictionary(grouping: jobs) { "\($0.state)" }.sorted { $0.key < $1.key }
        self.add(
            "jobs",
            "Jobs by state, as the node that leads them knows them.",
            .gauge,
            states.map { (Self.labels([("state", $0.key)]), $0.value.count) }
        )
        self.add(
            "job_restarts_total",
            "How often a job that hasn't ended was begun again, as the node that leads them knows it.",
            .counter,
            jobs.filter { !$0.state.isTerminal }
                .map { (Self.labels([("job", JobName.text(of: $0.id))]), Int($0.restarts.count)) }
        )
        let streams = runs.flatMap { run in
            (run.progress?.streams ?? []).compactMap { StreamStatus(parsing: $0) }.map { status in
                (labels: Self.labels([("job", JobName.text(of: run.id)), ("stream", status.job)]), status: status)
            }
        }
        for figure in Self.countsOfStreams {
            let values = streams.compactMap { stream in
                stream.status[keyPath: figure.path].map { (stream.labels, $0) }
            }
            self.add("stream_\(figure.name)", figure.help, figure.kind, values)
        }
        for figure in Self.timesOfStreams {
            let values = streams.compactMap { stream in
                figure.milliseconds(stream.status).map { (stream.labels, Double($0) / 1_000) }
            }
            self.add("stream_\(figure.name)_seconds", figure.help, .gauge, values)
        }
        let batches = runs.flatMap { run in
            (run.progress?.batches ?? []).sorted { $0.job < $1.job }.flatMap { batch in
                batch.operators.map { known in
                    let names = [("job", JobName.text(of: run.id)), ("mapreduce", batch.job), ("operator", known.name)]
                    return Operator(labels: Self.labels(names), status: known, now: nil)
                }
            }
        }
        let ofStreams = streams.flatMap { stream in
            stream.status.operators.map { known in
                let labels = stream.labels + "," + Self.labels([("operator", known.name)])
                return Operator(labels: labels, status: known, now: stream.status.writtenAt)
            }
        }
        self.add(ofStreams + batches)
    }

    /// The status of an operator with its labels.
    ///
    /// `now` is the time of the status in milliseconds since 1970, or nil if the job has no event time.
    private typealias Operator = (labels: String, status: OperatorStatus, now: Int64?)

    private mutating func add(_ operators: [Operator]) {
        for figure in Self.countsOfOperators {
            self.add(
                "operator_\(figure.name)",
                figure.help,
                figure.kind,
                operators.map { ($0.labels, $0.status[keyPath: figure.path]) }
            )
        }
        let subtasks = operators.flatMap { known in
            (known.status.subtasks ?? []).map { (known.labels + ",subtask=\"\($0.number)\"", $0) }
        }
        for figure in Self.countsOfSubtasks {
            let values = subtasks.map { ($0.0, $0.1[keyPath: figure.path]) }
            self.add("subtask_\(figure.name)", figure.help, figure.kind, values)
        }
        let lags = operators.compactMap { known -> (String, Double)? in
            guard let now = known.now, let watermark = known.status.watermark else { return nil }
            return (known.labels, Double(now - watermark) / 1_000)
        }
        self.add("operator_watermark_lag_seconds", "By how much its event time is behind the clock.", .gauge, lags)
    }

    private typealias OperatorCount = (name: String, path: KeyPath<OperatorStatus, Int64>, kind: Kind, help: String)

    private static var countsOfOperators: [OperatorCount] {
        [
            ("records_total", \.records, .counter, "What came to an operator since its stream or job was last begun."),
            ("bytes_total", \.bytes, .counter, "Bytes of that."),
            ("busy_percent", \.busyPercent, .gauge, "How much of the time its subtasks were at work."),
            ("pressure_percent", \.pressurePercent, .gauge, "How much of it they waited for the next ones or a sink."),
        ]
    }

    private typealias SubtaskCount = (name: String, path: KeyPath<SubtaskStatus, Int64>, kind: Kind, help: String)

    private static var countsOfSubtasks: [SubtaskCount] {
        [
            ("records_total", \.records, .counter, "What came to a subtask; of many, those that got most."),
            ("bytes_total", \.bytes, .counter, "Bytes of that."),
            ("busy_percent", \.busyPercent, .gauge, "How much of the time it was at work."),
        ]
    }

    private typealias Count = (name: String, path: KeyPath<StreamStatus, Int64?>, kind: Kind, help: String)

    private static var countsOfStreams: [Count] {
        [
            ("input_records_total", \.inputRecords, .counter, "Records read since the stream was last begun."),
            ("output_records_total", \.outputRecords, .counter, "Results written since the stream was last begun."),
            ("late_records_total", \.lateRecords, .counter, "Records that came behind the end of their windows."),
            ("rejected_records_total", \.rejectedRecords, .counter, "Records that couldn't be read or processed."),
            ("lag_records", \.lagRecords, .gauge, "Records that are there and weren't read yet."),
            ("source_pressure_percent", \.sourcePressure, .gauge, "How much of the time reading waited for windows."),
            ("window_pressure_percent", \.windowPressure, .gauge, "How much of the time windows waited for a sink."),
            ("checkpoint_bytes", \.checkpointBytes, .gauge, "Size on disk of the newest checkpoint."),
        ]
    }

    private typealias Time = (name: String, help: String, milliseconds: (StreamStatus) -> Int64?)

    private static var timesOfStreams: [Time] {
        [
            ("watermark_lag", "By how much event time is behind the clock.", self.watermarkLag),
            ("checkpoint_age", "Time since the newest checkpoint.", { $0.checkpointAge }),
            ("checkpoint_duration", "How long the newest checkpoint took.", { $0.checkpointMilliseconds }),
            ("recovery", "From the last start of the stream to its first record.", { $0.recoveryMilliseconds }),
        ]
    }

    private static func watermarkLag(_ status: StreamStatus) -> Int64? {
        guard let now = status.writtenAt, let watermark = status.watermark else { return nil }
        return now - watermark
    }
}
